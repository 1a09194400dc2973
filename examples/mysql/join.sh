#!/bin/bash
# Usage: join.sh HOST:PORT,... Joins the servers to their replication group, or bootstraps the group again if it has
# lost its majority. Exits with an error until every server has joined, so that the harness retries it.
set -u
IFS=, read -ra hosts <<< "${1//:33061/}" && set -- "${hosts[@]}"
exec 9> "/run/join-$1" && flock 9
query() { mysql --no-defaults --connect-timeout=1 -utest -h"$1" -Nse "$2" 9>&-; }
members="FROM performance_schema.replication_group_members"
has_majority="SELECT 2 * SUM(member_state != 'UNREACHABLE') > COUNT(*) AND SUM(member_state = 'ONLINE') > 0 $members"
outside=()
for host; do [ "$(query "$host" "$has_majority")" = 1 ] || outside+=("$host"); done
if [ ${#outside[@]} = $# ]; then
  # Only the server with the most transactions may bootstrap the group, so all servers must be reachable.
  for host; do query "$host" "SELECT 1" > /dev/null || exit 1; done
  latest=$1
  for host; do query "$host" "STOP GROUP_REPLICATION" || exit 1; done
  for host; do
    executed=$(query "$latest" "SELECT @@gtid_executed") && is_behind=$(query "$host" "SELECT GTID_SUBSET(@@gtid_executed, '$executed')") || exit 1
    [ "$is_behind" = 1 ] || latest=$host
  done
  query "$latest" "SET GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION USER = 'test'"
  query "$latest" "SET GLOBAL group_replication_bootstrap_group = OFF"
  exit 1
fi
for host in "${outside[@]}"; do query "$host" "STOP GROUP_REPLICATION; START GROUP_REPLICATION USER = 'test'"; done
[ ${#outside[@]} = 0 ]
