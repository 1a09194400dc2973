#!/bin/sh
# Usage: suspend.sh SECONDS COMMAND...
# Suspends COMMAND and its descendants as soon as its workload has ended, or its history has the text $AFTER. Then
# creates the file `resume`.
# With the word `mostly` instead of SECONDS, they run for only a quarter of the time from then on.
family() {
  echo "$1"
  cat /proc/"$1"/task/*/children 2>/dev/null | xargs -n 1 | while read -r child; do
    [ -z "$child" ] || family "$child"
  done
}
seconds=$1
shift
: >progress
"$@" 2>>progress &
until grep -qs "${AFTER:-after the workload\|final-reads}" progress runs/latest/history.jsonl || ! kill -0 $! 2>/dev/null; do
  sleep 0.02
done
processes=$(family $!)
suspend_for() { echo "$processes" | xargs sh -c 'kill -STOP "$@"; sleep "$0"; kill -CONT "$@"' "$1" 2>/dev/null; }
if [ "$seconds" = mostly ]; then
  while kill -0 $! 2>/dev/null; do suspend_for 0.3; sleep 0.1; done
elif kill -0 $! 2>/dev/null; then
  suspend_for "$seconds"
fi
: >resume
wait $!
code=$?
cat progress >&2
exit $code
