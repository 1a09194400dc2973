# Sourced by .ci/run, .ci/slow and `.ci/tests --strict`, in the root of the checkout.
#
# Under these scripts a missing prerequisite fails a test, so they install Debian or Ubuntu packages and run the
# tests as root, through sudo if necessary.

export RASHOMON_REQUIRE_PREREQUISITES=1
# CI builds only once, so incremental compilation would not help.
export CARGO_INCREMENTAL=0

# Other projects' recorded histories cannot be installed. They are used if they exist in ../shared.
for data in HISTORIES:histories RECORDINGS:recordings TRANSACTIONS:transactions; do
  variable=RASHOMON_${data%:*}
  if [ -z "${!variable:-}" ] && [ -d "../shared/${data#*:}" ]; then
    export "$variable=$(cd "../shared/${data#*:}" && pwd)"
  fi
done

as_root=(env)
if [ "$(id -u)" != 0 ]; then
  # sudo-rs, the default since Ubuntu 25.10, ignores --preserve-env without a list of names.
  preserved=CARGO_INCREMENTAL
  for variable in $(compgen -e); do
    case $variable in
      RASHOMON_* | PROPTEST_* | RUST_* | UPDATE_EXPECTED | JAVA_HOME | *_proxy | *_PROXY) preserved+=,$variable ;;
    esac
  done
  as_root=(sudo "--preserve-env=$preserved" env)
  # Prompts for the password now, because a background job cannot.
  sudo true
fi

has() { PATH=$PATH:/usr/sbin:/sbin command -v "$1" >/dev/null; }

install_prerequisites() {
  local databases=() packages=() pair
  for pair in etcd:etcd mariadbd:galera nats-server:nats patroni:patroni rabbitmq-server:rabbitmq redis-server:redis; do
    has "${pair%:*}" || databases+=("${pair#*:}")
  done
  [ -d /usr/lib/postgresql ] || databases+=(postgres)
  [ -e /usr/share/java/zookeeper.jar ] || databases+=(zookeeper)
  for pair in curl:curl docker-registry:docker-registry go:golang-go ip:iproute2 jq:jq losetup:mount \
    mkfs.ext4:e2fsprogs newuidmap:uidmap nft:nftables node:nodejs npm:npm ps:procps skopeo:skopeo ssh:openssh-client sshd:openssh-server \
    c++:g++ javac:default-jdk-headless pytest-3:python3-pytest strace:strace umoci:umoci; do
    has "${pair%:*}" || packages+=("${pair#*:}")
  done
  python3 -m pip --version >/dev/null 2>&1 || packages+=(python3-pip)
  [ -n "${RASHOMON_CHROMIUM:-}" ] || has chromium || packages+=(chromium)
  # RUNLEVEL keeps the packages from starting their services.
  local root=("${as_root[@]}" DEBIAN_FRONTEND=noninteractive RUNLEVEL=1)
  [ "${#databases[@]}" = 0 ] || "${root[@]}" deploy/install-databases.sh "${databases[@]}" >/dev/null
  if [ "${#packages[@]}" != 0 ]; then
    "${root[@]}" apt-get update -qq
    "${root[@]}" apt-get install -y -qq --no-install-recommends "${packages[@]}" >/dev/null
  fi
  # The example of an eventually consistent store needs this library.
  python3 -c 'import loro' 2>/dev/null ||
    "${root[@]}" PIP_BREAK_SYSTEM_PACKAGES=1 "$(command -v python3)" -m pip install --quiet --disable-pip-version-check loro==1.21.5
}

# Runs `cargo test` with these arguments. Only the test binaries run as root, not the compiler.
cargo_test() {
  local runner
  # sudo resets PATH.
  runner=$(printf "'%s', " "${as_root[@]}" "PATH=$PATH")
  cargo --config "target.'cfg(unix)'.runner = [$runner]" test "$@"
}
