#!/bin/bash
# Does what an operator does: join.sh HOST:PORT,... It joins servers to their group, or starts the group again if it has
# lost its majority. It fails, and is repeated, until every server is in the group.
set -u
IFS=, read -ra hosts <<< "${1//:33061/}" && set -- "${hosts[@]}"
exec 9> "/run/join-$1" && flock 9
ask() { mysql --no-defaults --connect-timeout=1 -utest -h"$1" -Nse "$2" 9>&-; }
members="FROM performance_schema.replication_group_members"
has_majority="SELECT 2 * SUM(member_state != 'UNREACHABLE') > COUNT(*) AND SUM(member_state = 'ONLINE') > 0 $members"
outside=()
for host; do [ "$(ask "$host" "$has_majority")" = 1 ] || outside+=("$host"); done
if [ ${#outside[@]} = $# ]; then
  # Only the server with the most transactions may start the group, so all of them must answer.
  for host; do ask "$host" "SELECT 1" > /dev/null || exit 1; done
  latest=$1
  for host; do ask "$host" "STOP GROUP_REPLICATION" || exit 1; done
  for host; do
    executed=$(ask "$latest" "SELECT @@gtid_executed") && is_behind=$(ask "$host" "SELECT GTID_SUBSET(@@gtid_executed, '$executed')") || exit 1
    [ "$is_behind" = 1 ] || latest=$host
  done
  ask "$latest" "SET GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION USER = 'test'"
  ask "$latest" "SET GLOBAL group_replication_bootstrap_group = OFF"
  exit 1
fi
for host in "${outside[@]}"; do ask "$host" "STOP GROUP_REPLICATION; START GROUP_REPLICATION USER = 'test'"; done
[ ${#outside[@]} = 0 ]
