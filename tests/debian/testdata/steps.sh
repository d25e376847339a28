# Runs in the guest, beside the manual in docs/, the new package and released.deb. Each step
# continues with the system that the earlier ones have left.
set -Eeuo pipefail
[ -e /etc/systemd/system/command.service ] || { echo "run this with .ci/guest: it changes the system" && exit 1; }
source lib.sh
trap 'echo "FAILED: $BASH_COMMAND (${FUNCNAME[*]-}, lines $LINENO ${BASH_LINENO[*]})"; journalctl --lines 40' ERR

fleet=(skein-router skein-presence skein-edge)
rules='namespaces:
  - {topics: "news:*", join: open, push: deny}'

# The sockets of these steps send no heartbeats, and an emulated CPU needs minutes to restart or reload a fleet.
for unit in skein skein-edge; do
  mkdir -p /run/systemd/system/$unit.service.d
  printf '%s\n' '[Service]' Environment=SKEIN_IDLE_TIMEOUT=1h >/run/systemd/system/$unit.service.d/idle.conf
done

first_installation_opens_nothing() {
  apt install ./skein-*-amd64.deb
  [ "$(stat -c '%a %U:%G' /etc/skein/admin.key)" = '640 root:skein' ]
  not grep -qF "$(cat /etc/skein/admin.key)" /etc/skein/skein.yaml
  systemctl start skein
  [ "$(publishes 5002)" = 401 ]
  [ "$(publishes 5002 "$(cat /etc/skein/admin.key)")" = 200 ]
  connect
  join news:1 'unmatched topic'
  systemctl stop skein

  not systemctl start skein-edge
  eventually logged skein-edge 'namespaces: .* missing'
  systemctl reset-failed skein-edge
}

tutorial_leads_to_a_server() {
  local printed key
  follow your-web-app.md 'skein keys token'
  printed=$(follow one-server.md 'skein keys api')
  key=$(grep -o 'skein_[^ ]*' <<<"$printed")
  block your-web-app.md token_secrets | grep -Ev '^(token_secrets|handler_secret_file):' >skein.yaml
  block one-server.md handler_secret_file | sed -E "s/[0-9a-f]{64}/$(grep -Eo '[0-9a-f]{64}' <<<"$printed")/" >>skein.yaml
  follow one-server.md 'apt install'
  not systemctl --quiet is-active "${fleet[@]}"

  [ "$(publishes 5002)" = 401 ]
  [ "$(publishes 5002 "$key")" = 200 ]
  not connect # without a valid token
  not skein conns
  eval "$(grep -o 'export SKEIN_API_KEY=[^`]*' docs/one-server.md)"
  skein conns
}

# The sockets of the next steps have no valid tokens.
server_admits_guests() {
  sed -i -E '/^(connect|token_secrets|namespaces):/d; /^  (- topics|  [a-z]+):/d' /etc/skein/skein.yaml
  printf '%s\n' 'sse: true' "$rules" >>/etc/skein/skein.yaml
  systemctl restart skein
  connect
  delivers news:1
}

server_reloads() { reloads /etc/skein/skein.yaml skein; }

server_survives_a_crash() {
  crash skein
  connect
  delivers news:1
}

# while_away URL: a proxy keeps EventSource trying, and refuses sockets, while Skein is stopped.
while_away() {
  local request=(curl --silent --insecure --output /dev/null --write-out '%{http_code} %{content_type}')
  [ "$("${request[@]}" -H 'Accept: text/event-stream' "$1/socket/sse?token=private-token")" = '200 text/event-stream' ]
  [[ $("${request[@]}" -H 'Sec-WebSocket-Protocol: private-token' "$1/socket/websocket?token=private-token") = 502* ]]
}

proxies_of_debian_accept_the_recipes() {
  block one-server.md proxy_pass >/etc/nginx/snippets/skein.conf
  echo 'server { listen 8080; include snippets/skein.conf; }' >/etc/nginx/sites-enabled/default
  sed -i '/^events {/,/^}/d' /etc/nginx/nginx.conf
  block one-server.md worker_connections >>/etc/nginx/nginx.conf
  # For this name, Caddy is its own certificate authority.
  block one-server.md reverse_proxy | sed s/app.example/localhost/ >/etc/caddy/Caddyfile
  systemctl start nginx caddy
  connect 8080
  delivers news:1
  eventually curl --silent --fail --cacert /var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt 'https://localhost/socket/longpoll?vsn=2.0.0'
  systemctl stop skein
  while_away http://localhost:8080
  while_away https://localhost
  systemctl stop nginx caddy
  logged '*' 'certificate obtained' # so the search finds lines of Caddy
  not logged '*' private-token
  not grep -r private-token /var/log/nginx
}

server_stays_down_with_invalid_settings() {
  echo 'colour: red' >>/etc/skein/skein.yaml
  not systemctl start skein
  eventually logged skein colour
  systemctl --quiet is-failed skein
  sed -i /colour/d /etc/skein/skein.yaml
}

server_ends_tls() {
  block one-server.md SKEIN_PUBLIC_TLS_CERT >>/etc/skein/skein.env
  skein keys certs router presence edge operator public --san skein.internal --san localhost --dir .
  install -D -m 0640 -g skein public.crt /etc/skein/tls/fullchain.pem
  install -m 0640 -g skein public.key /etc/skein/tls/privkey.pem
  systemctl restart skein
  curl --silent --show-error --fail --cacert ca.crt https://localhost/readyz
  systemctl disable --now skein
  rm /etc/skein/{token.key,handler.secret}
  unset SKEIN_API_KEY
}

fleet_starts() {
  echo "$rules" >/etc/skein/fleet.yaml
  for service in router presence edge; do follow deploy.md 'apt install' $service; done
  connect
  delivers news:1
}

secure_fleet() {
  for service in router presence edge; do follow deploy.md /etc/skein/tls $service; done
  for service in router presence; do follow deploy.md gossip.key $service; done
  sed -i -E 's/^#(SKEIN_(TLS|GOSSIP_KEY))/\1/' /etc/skein/{router,presence,edge}.env
  export SKEIN_TLS_CERT=operator.crt SKEIN_TLS_KEY=operator.key SKEIN_TLS_CA=ca.crt SKEIN_TLS_SERVER_NAME=skein.internal
}

fleet_is_ready() { [[ $(skein members) =~ PRESENCE.*ready ]]; }

fleet_gets_keys_after_its_first_start() {
  skein keys gossip --out gossip.key
  secure_fleet
  systemctl restart "${fleet[@]}"
}

fleet_reloads() { reloads /etc/skein/fleet.yaml "${fleet[@]}"; }

fleet_rotates_its_gossip_key() {
  eventually fleet_is_ready
  follow rotate-secrets.md 'skein keys rotate'
  cmp /var/lib/skein-{router,presence}/gossip.key
  not grep -qF "$(tail -n 1 gossip.key)" /var/lib/skein-router/gossip.key
}

fleet_survives_crashes() {
  for unit in "${fleet[@]}"; do crash "$unit"; done
  eventually fleet_is_ready
  connect
  delivers news:1
}

purge_keeps_only_certificates() {
  apt purge skein
  [ "$(ls /etc/skein)" = tls ]
  [ -z "$(find /var/lib /etc/systemd -name 'skein*')" ]
}

# Here, the keys are installed before the first start. The server runs beside the fleet, on other ports.
# The new release rejects its file, and a flag of the edge.
last_release_runs() {
  userdel skein # a machine that has never had the new package
  apt install ./released.deb
  rm /etc/skein/admin.key
  printf '%s\n' 'strict: true' 'api_keys: []' "$rules" >/etc/skein/skein.yaml
  echo "$rules" >/etc/skein/fleet.yaml
  printf '%s\n' '[Service]' ExecStart= 'ExecStart=/usr/bin/skein-edge --filter-params pin' \
    >/run/systemd/system/skein-edge.service.d/flags.conf
  printf 'SKEIN_%s=127.0.0.1:%s\n' LISTEN 7000 ADMIN 7001 HTTP 7002 GRPC 7003 PRESENCE_GRPC 7004 DASHBOARD 7005 >>/etc/skein/skein.env
  # Unpacking a package on an emulated CPU pauses the server for seconds, which would close its channels.
  echo SKEIN_FAILURE_TIMEOUT=20s >>/etc/skein/skein.env
  secure_fleet
  systemctl enable --now skein "${fleet[@]}"
}

# A socket stays open while the router of the last release restarts, and while it gets the new program.
router_is_updated_alone() {
  local others router
  others=$(pid skein-edge)/$(pid skein-presence) router=$(pid skein-router)
  connect
  follow update-one-service.md editor
  replaced skein-router "$router"
  follow update-one-service.md dpkg-deb
  cmp "/proc/$(pid skein-router)/exe" new/usr/bin/skein-router
  not cmp -s {new,}/usr/bin/skein-edge
  [ "$(pid skein-edge)/$(pid skein-presence)" = "$others" ]
  eventually curl --silent --fail --output /dev/null http://127.0.0.1:4001/readyz
  delivers news:1 eventually
}

pids() { for unit in skein "${fleet[@]}"; do pid "$unit"; done; }

rejected_upgrade_restarts_nothing() {
  old_pids=$(pids)
  cp -a /etc/skein settings
  connect 7000
  join news:1
  fails_with 'apt install ./skein-*-amd64.deb' -- 'cannot start skein.service' '"strict" was removed' \
    'cannot start skein-edge.service' 'filter-params was removed' 'systemctl reload skein skein-edge' 'dpkg --configure skein'
  cat output
  not grep -E 'skein-(router|presence)' output
  diff -r settings /etc/skein
  not compgen -G '/run/systemd/system/check-*'
  not compgen -G '/run/skein-check*'

  [ "$(pids)" = "$old_pids" ]
  [ "$(publishes 7002)" = 200 ]
  receive delivered
}

# The corrections are in a file that only root can read, in a variable, and in a drop-in.
check_sees_what_the_unit_sees() {
  sed -i /^strict/d /etc/skein/skein.yaml
  systemctl reload skein # a running process sees no new variable, so this comes first

  (umask 077 && echo the-key-of-the-backend >/etc/skein/app.key)
  echo "$rules" >/etc/skein/skein.yaml
  echo 'SKEIN_API_KEYS="[{name: app, file: /etc/skein/app.key, scopes: [publish]}]"' >>/etc/skein/skein.env
  printf '%s\n' '[Service]' ExecStart= 'ExecStart=/usr/bin/skein-edge' >/run/systemd/system/skein-edge.service.d/flags.conf
  fails_with 'dpkg --configure skein' -- 'cannot start skein.service' 'app.key: permission denied'
  not grep skein-edge output

  chgrp skein /etc/skein/app.key
  chmod 0640 /etc/skein/app.key
  [ "$(pids)" = "$old_pids" ]
  connect 7000
  join news:1
}

corrected_upgrade_restarts_all() {
  dpkg --configure skein
  for unit in skein "${fleet[@]}"; do
    eventually systemctl --quiet is-active "$unit"
    [ "/proc/$(pid "$unit")/exe" -ef "/usr/bin/$unit" ]
  done
  [ ! -e /etc/skein/admin.key ]
  connect 7000
  join news:1
  [ "$(publishes 7002)" = 401 ]
  [ "$(publishes 7002 the-key-of-the-backend)" = 200 ]
  receive delivered
  connect
  delivers news:1
}

removal_stops_all_and_keeps_the_keys() {
  apt remove skein
  not systemctl --quiet is-active skein "${fleet[@]}"
  [ -z "$(find /etc/systemd -name 'skein*')" ]
  ls /var/lib/skein-{router,presence}/gossip.key /etc/skein/{skein.env,tls/edge.key}
}

steps=(
  first_installation_opens_nothing tutorial_leads_to_a_server
  server_admits_guests server_reloads server_survives_a_crash proxies_of_debian_accept_the_recipes
  server_stays_down_with_invalid_settings server_ends_tls
  fleet_starts fleet_gets_keys_after_its_first_start fleet_reloads fleet_rotates_its_gossip_key fleet_survives_crashes
  purge_keeps_only_certificates
  last_release_runs router_is_updated_alone
  rejected_upgrade_restarts_nothing check_sees_what_the_unit_sees corrected_upgrade_restarts_all
  fleet_rotates_its_gossip_key removal_stops_all_and_keeps_the_keys
)
for step in "${steps[@]}"; do
  echo "== $step, after $SECONDS s"
  "$step"
done
