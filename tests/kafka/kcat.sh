#!/bin/bash
# Usage: kcat.sh ADDRESS
# Runs dialogues between kcat and a broker, and prints how each ends.
set -uo pipefail
client=(kcat -q -b "${1:?usage: kcat.sh ADDRESS}")

# Starts a dialogue. Its topic, its group and its transactional id have the same name.
dialogue() {
    title=$1 name=kcat-$1-$$-$RANDOM
}

say() {
    echo "$title: $1: ${2:-none}"
}

produce() {
    timeout 40 "${client[@]}" -P -t "$name" "$@" 2> /dev/null
}

read_topic() {
    timeout 40 "${client[@]}" -C -t "$name" -e -f '%o:%s\n' "$@" | paste -sd ' '
}

read_in_group() {
    timeout 40 "${client[@]}" -G "$name" -X auto.offset.reset=earliest -e -f '%o:%s\n' "$name" |
        paste -sd ' '
}

dialogue group-resumes
printf 'a\nb\n' | produce
say "first member" "$(read_in_group)"
echo c | produce
say "next member" "$(read_in_group)"

dialogue keys-and-headers
printf 'key=value\ndeleted=\n' | produce -K = -Z -H origin=kcat -z gzip
say records "$(read_topic -Z -f '%o:%k:%s:%h\n')"
say "last record" "$(read_topic -Z -o -1)"

dialogue transaction
printf 'a\nb\n' | produce -X "transactional.id=$name"
say "exit status" $?
# The broker writes the markers after it has answered the commit.
sleep 1
say read_committed "$(read_topic)"

dialogue killed-producer
echo before | produce
coproc producer { exec "${client[@]}" -P -t "$name" -X "transactional.id=$name" 2> /dev/null; }
# kcat reads its input in blocks, so empty lines must follow the record.
{ echo open; yes '' | head -n 8192; } >&"${producer[1]}"
for _ in {1..40}; do
    [[ $(read_topic -X isolation.level=read_uncommitted) == *open* ]] && break
    sleep 0.5
done
disown
kill -KILL "$producer_PID"
echo after | produce
say "read_committed while open" "$(read_topic)"
echo successor | produce -X "transactional.id=$name"
sleep 1
say read_committed "$(read_topic)"
say read_uncommitted "$(read_topic -X isolation.level=read_uncommitted)"
