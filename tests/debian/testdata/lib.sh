# Functions for steps.sh.

export SYSTEMD_PAGER='' SYSTEMD_COLORS=0 LC_ALL=C
export SKEIN_TIMEOUT=2m # the CPU is emulated
patience=180            # seconds; no step expects them to pass

# block PAGE TEXT: prints the block of code that contains a text.
block() {
  awk -v text="$2" '
    /^```/ { if (open && index(code, text)) { printf "%s", code; found++ } open = !open; code = ""; next }
    { code = code $0 "\n" }
    END { exit found != 1 }' "docs/$1"
}

# follow PAGE TEXT [SERVICE]: runs that block, for another service than the router if one is given.
follow() {
  local commands
  commands=$(block "$1" "$2")
  eval "${commands//router/${3:-router}}"
}

# The supplied settings work without a change.
editor() { test -f "$1"; }

# Without input, a question of dpkg fails the step.
apt() { apt-get -qq -o Dpkg::Use-Pty=0 "$@" </dev/null; }

# not COMMAND...: is like "!", whose failure bash would ignore.
not() { if "$@"; then return 1; fi; }

eventually() {
  local end=$((SECONDS + patience))
  until "$@"; do
    ((SECONDS < end))
    sleep 1
  done
}

pid() { systemctl show --value --property MainPID "$1"; }

# replaced UNIT PID: succeeds if the unit is ready with another process.
replaced() { [ "$(pid "$1")" != "$2" ] && systemctl --quiet is-active "$1"; }

logged() { journalctl --quiet --unit "$1" --grep "$2" >/dev/null; }

# connect [PORT]: opens a WebSocket. A client library would need seconds to start here.
connect() {
  exec 3<>"/dev/tcp/127.0.0.1/${1:-4000}"
  printf '%s\r\n' 'GET /socket/websocket?vsn=2.0.0&token=private-token HTTP/1.1' 'Host: localhost' 'Connection: Upgrade' \
    'Upgrade: websocket' 'Sec-WebSocket-Version: 13' 'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==' '' >&3
  local status
  read -r -t $patience -u 3 status
  [[ $status = *' 101 '* ]]
}

# receive TEXT: succeeds if the next frame contains a text.
receive() {
  local frame
  read -r -t $patience -u 3 -d ']' frame
  [[ $frame = *"$1"* ]] || not echo "received $frame, want $1"
}

# join TOPIC [REPLY]: sends a short text frame with a mask of zeros.
join() {
  local frame="[\"1\",\"1\",\"$1\",\"phx_join\",{}]"
  printf '\x81%b\0\0\0\0%s' "\\x$(printf %x $((128 + ${#frame})))" "$frame" >&3
  receive "${2:-\"ok\"}"
}

# delivers TOPIC [eventually]: joins a topic on the open socket, publishes there, and closes the socket.
delivers() {
  join "$1"
  "${@:2}" skein publish "$1" message '{"text": "delivered"}'
  receive delivered
  exec 3>&-
}

# publishes PORT [KEY]: prints the status of a publish to news:1 over HTTP.
publishes() {
  curl --silent --output /dev/null --write-out '%{http_code}' ${2:+--oauth2-bearer "$2"} "http://127.0.0.1:$1/v1/publish" \
    --data '{"topic": "news:1", "event": "message", "payload": {"text": "delivered"}}'
}

# fails_with COMMAND -- TEXT...: succeeds if a command fails, and prints all the texts.
fails_with() {
  local text
  not eval "$1" &>output || not cat output
  for text in "${@:3}"; do grep -qF -e "$text" output || not cat output; done
}

# reloads FILE UNIT...: an invalid file fails, and a valid one applies to an open socket.
reloads() {
  local unit
  connect
  join added:1 'unmatched topic'
  echo '  - {topics: "added:*", join: open, push: nonsense}' >>"$1"
  echo 'log_level: nonsense' >>"$1"
  for unit in "${@:2}"; do not systemctl reload "$unit"; done
  sed -i 's/push: nonsense/push: deny/; /nonsense/d' "$1"
  systemctl reload "${@:2}"
  delivers added:1
}

# crash UNIT: kills the process. tests/e2e checks the status of a panic, whose stacks would take a minute here.
crash() {
  local before
  before=$(pid "$1")
  systemctl kill --signal KILL "$1"
  eventually replaced "$1" "$before"
}
