#!/usr/bin/env bash
# Installs databases for `rashomon test --store NAME` on Debian and Ubuntu, and iproute2, which their network needs.
#
#     deploy/install-databases.sh              # all
#     deploy/install-databases.sh etcd redis   # only these
#
# Installing needs root or sudo; testing does not. Where systemd runs, the packages also start their own services.
# Rashomon does not use those.
set -euo pipefail

declare -A packages=(
  [etcd]="etcd-server"
  [galera]="mariadb-server galera-4"
  [nats]="nats-server"
  [patroni]="postgresql patroni python3-etcd etcd-server"
  [postgres]="postgresql"
  [rabbitmq]="rabbitmq-server"
  [redis]="redis-server"
  [redis-cluster]="redis-server"
  [zookeeper]="zookeeper"
)

[ $# -gt 0 ] || set -- "${!packages[@]}"
wanted=(iproute2)
for store in "$@"; do
  if [ -z "${packages[$store]:-}" ]; then
    echo "error: unknown database $store; choose from $(printf '%s\n' "${!packages[@]}" | sort | xargs)" >&2
    exit 2
  fi
  read -ra more <<<"${packages[$store]}"
  wanted+=("${more[@]}")
done
if ! command -v apt-get >/dev/null; then
  echo "error: apt-get not found; install the equivalents of these packages: ${wanted[*]}" >&2
  exit 4
fi

root=(env DEBIAN_FRONTEND=noninteractive)
[ "$(id -u)" = 0 ] || root=(sudo "${root[@]}")
"${root[@]}" apt-get update -qq
"${root[@]}" apt-get install -y -qq --no-install-recommends --no-upgrade "${wanted[@]}"
echo "Installed. Next: rashomon doctor --store $1"
