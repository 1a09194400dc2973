name: Rashomon
description: Install rashomon and run one command. The step fails if the command's exit code is not 0
inputs:
  run:
    description: Arguments for `rashomon`, such as `campaign rashomon.toml --out campaign`. Multiple lines are allowed, also inside quotes. Globs and variables are not expanded
    required: true
  release:
    description: Release tag to download, such as v0.7.0. By default, rashomon is built from source
    default: ""
runs:
  using: composite
  steps:
    - name: Download
      if: inputs.release != ''
      shell: bash
      env:
        RELEASE: ${{ inputs.release }}
        REPOSITORY: ${{ github.action_repository || github.repository }}
      run: |
        case "$RUNNER_OS-$RUNNER_ARCH" in
          Linux-X64) target=x86_64-unknown-linux-gnu ;;
          Linux-ARM64) target=aarch64-unknown-linux-gnu ;;
          macOS-ARM64) target=aarch64-apple-darwin ;;
          macOS-X64) target=x86_64-apple-darwin ;;
          *) echo "no prebuilt binary for $RUNNER_OS on $RUNNER_ARCH" >&2; exit 4 ;;
        esac
        mkdir -p "$RUNNER_TEMP/rashomon"
        curl --fail --silent --show-error --location \
          "$GITHUB_SERVER_URL/$REPOSITORY/releases/download/$RELEASE/rashomon-$target.tar.gz" |
          tar -xz -C "$RUNNER_TEMP/rashomon"
        echo "$RUNNER_TEMP/rashomon" >> "$GITHUB_PATH"
    - name: Build
      if: inputs.release == ''
      shell: bash
      run: cargo install --locked --quiet --path "$GITHUB_ACTION_PATH/../../.."
    - name: Run
      shell: bash
      env:
        COMMAND: ${{ inputs.run }}
      # Splits the input into words at whitespace, without shell expansion or command substitution. A word consists of
      # plain text, quoted text and escaped characters. xargs would reject quoted text that spans lines.
      run: |
        rest=${COMMAND//$'\\\n'/ }
        part="^(([^[:space:]'\"\\]+)|'([^']*)'|\"([^\"]*)\"|[\\](.))"
        words=()
        while [[ $rest =~ [^[:space:]].* ]]; do
          rest=${BASH_REMATCH[0]} word=
          while [[ $rest = [![:space:]]* ]]; do
            [[ $rest =~ $part ]] || { echo "error: the input 'run' has an unmatched quote or backslash at: $rest" >&2; exit 1; }
            word+=${BASH_REMATCH[2]}${BASH_REMATCH[3]}${BASH_REMATCH[4]}${BASH_REMATCH[5]}
            rest=${rest:${#BASH_REMATCH[0]}}
          done
          words+=("$word")
        done
        rashomon "${words[@]}"
