#!/bin/sh
# A shared to-do list with live updates, made of curl calls to the HTTP gateway. docs/gateway.md describes the routes.
#
#     rejoin new todo
#     export TOKEN=$(rejoin access add me --space todo --may write)
#     rejoin serve --http &
#     examples/todo.sh watch            # in another window, with the same TOKEN
#     examples/todo.sh add 'Buy milk'
#
# The list is the map `tasks`. A key is a title, and its value is {"done": true or false}.
set -eu

space="${HUB:-http://127.0.0.1:8080}/v1/spaces/todo"
: "${TOKEN:?set it to the output of: rejoin access add me --space todo --may write}"

call() {
    curl --silent --show-error --fail-with-body --header "Authorization: Bearer $TOKEN" "$@"
}

# Prints the body only if it describes an error. With its idempotency key, a retry cannot undo a later edit.
write() {
    title=$(printf %s "$2" | od -An -v -tx1 | tr -cd '0-9a-f' | sed 's/../%&/g')
    key=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
    answer=$(call --retry 3 --header "Idempotency-Key: $key" --request "$1" --data "${3-}" "$space/maps/tasks/$title") ||
        { printf '%s\n' "$answer" >&2; exit 1; }
}

# Open tasks come first. Titles keep their JSON escapes.
list() {
    answer=$(call "$space/query/tasks?by=done&limit=1000") || { printf '%s\n' "$answer" >&2; exit 1; }
    printf '%s\n' "$answer" | grep -oE '"key":"([^"\\]|\\.)*","value":\{"done":(true|false)' |
        sed -E 's/^"key":"(.*)","value":.*true$/[x] \1/; s/^"key":"(.*)","value":.*false$/[ ] \1/'
}

# Shows the list at once, and again after each change. Each new stream begins with an event.
watch() {
    call --no-buffer --retry 10 --retry-all-errors --header 'Accept: text/event-stream' "$space/feed?under=tasks" |
        while read -r field _; do
            if [ "$field" = data: ]; then echo ---; list; fi
        done
}

case "${1-}:$#" in
    add:2) write PUT "$2" '{"done":false}' ;;
    done:2) write PUT "$2" '{"done":true}' ;;
    rm:2) write DELETE "$2" ;;
    ls:1) list ;;
    watch:1) watch ;;
    *) echo "usage: $0 add TITLE | done TITLE | rm TITLE | ls | watch" >&2; exit 2 ;;
esac
