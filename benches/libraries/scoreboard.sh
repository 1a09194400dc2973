#!/usr/bin/env bash
# Runs the default campaign against published releases of Raft libraries, and fails unless it shows each of their known
# symptoms. Bugs hide each other, so each row waives the symptoms of the others. See benches/README.md.
set -euo pipefail
cd "$(dirname "$0")"

# The test target, its STORE_OPTIONS, the waived symptoms, and the title that the violation must have.
rows=(
  'async_raft||crash majority-stalled not-recovered|stale read'
  'async_raft||crash linearizable lost-write|stalled majority|no recovery|not recovered'
  'openraft|save-commit|linearizable majority-stalled not-recovered|client_resp_channels'
  'openraft||crash majority-stalled not-recovered|stale read'
  'openraft|save-commit|crash|stalled majority|no recovery|not recovered'
)

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cargo test --no-run
code=0
for row in "${rows[@]}"; do
  IFS='|' read -r target options waived title <<<"$row"
  # This debug assertion of openraft fails when a leader removes itself during another change. Later releases lack it.
  printf '[[issue]]\nname = "assertion"\nsymptom = "crash"\nlog = "Only leader is allowed"\n' >"$directory/known.toml"
  for symptom in $waived; do
    printf '[[issue]]\nname = "%s"\nsymptom = "%s"\n' "$symptom" "$symptom" >>"$directory/known.toml"
  done
  started=$SECONDS
  STORE_OPTIONS=$options RASHOMON_OPTIONS="--time-budget 5m --known $directory/known.toml --out $directory" \
    cargo test --quiet --test "$target" >"$directory/output" 2>&1 || true
  if grep -E "^(async-raft|openraft): .*($title)" "$directory/output"; then
    sed -n '/^schedule/,/^again/p' "$directory/output" | grep -v '^again'
    echo "found and minimised in $((SECONDS - started)) s"
  else
    tail -n 40 "$directory/output"
    echo "MISSED in $target: $title"
    code=1
  fi
done
exit $code
