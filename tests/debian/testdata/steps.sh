# Runs in the guest, beside the manual in docs/, the new package and released.deb. Each step
# continues with the system that the earlier ones have left.
set -Eeuo pipefail
[ -e /etc/systemd/system/command.service ] || { echo "run this with .ci/guest: it changes the system" && exit 1; }
source lib.sh
trap 'echo "FAILED: $BASH_COMMAND (${FUNCNAME[*]-}, lines $LINENO ${BASH_LINENO[*]})"; journalctl --lines 40' ERR

fleet=(skein-router skein-presence skein-edge)
rules='namespaces:
  - {topics: "news:*"}'

# The sockets of these steps send no heartbeats, and an emulated CPU needs minutes to restart or reload a fleet.
mkdir -p /run/systemd/system/skein-edge.service.d
printf '%s\n' '[Service]' Environment=SKEIN_IDLE_TIMEOUT=1h >/run/systemd/system/skein-edge.service.d/idle.conf

server_starts() {
  # The program that creates a token key is not installed yet. The service must be able to read the installed secret.
  (umask 077 && echo "whsec_$(head -c 32 /dev/urandom | base64)" | tee token.key >handler.secret)
  block one-server.md handler_secret_file | grep ^handler_secret_file >skein.yaml
  printf '%s\n' 'sse: true' "$rules" >>skein.yaml
  follow one-server.md 'apt install'
  not systemctl --quiet is-active "${fleet[@]}"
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
  block one-server-operations.md SKEIN_PUBLIC_TLS_CERT >>/etc/skein/skein.env
  skein keys certs router presence edge operator public --san skein.internal --san localhost --dir .
  install -D -m 0640 -g skein public.crt /etc/skein/tls/fullchain.pem
  install -m 0640 -g skein public.key /etc/skein/tls/privkey.pem
  systemctl restart skein
  curl --silent --show-error --fail --cacert ca.crt https://localhost/readyz
  systemctl disable --now skein
  rm /etc/skein/{token.key,handler.secret}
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
last_release_runs() {
  userdel skein # a machine that has never had the new package
  apt install ./released.deb
  echo "$rules" | tee /etc/skein/{skein,fleet}.yaml >/dev/null
  printf 'SKEIN_%s=127.0.0.1:%s\n' LISTEN 7000 ADMIN 7001 HTTP 7002 GRPC 7003 PRESENCE_GRPC 7004 DASHBOARD 7005 >>/etc/skein/skein.env
  secure_fleet
  # The server of 0.4.0 keeps failing, and an attempt each second would occupy the emulated CPU.
  mkdir /run/systemd/system/skein.service.d
  printf '%s\n' '[Service]' RestartSec=60 >/run/systemd/system/skein.service.d/pause.conf
  systemctl enable --now --no-block skein "${fleet[@]}"
  systemctl start "${fleet[@]}"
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
  delivers news:1 eventually # before 0.12.0, the command line allows only 2 s for its TLS handshake
}

upgrade_needs_no_step() {
  apt install ./skein-*-amd64.deb
  for unit in skein "${fleet[@]}"; do
    eventually systemctl --quiet is-active "$unit"
    [ "/proc/$(pid "$unit")/exe" -ef "/usr/bin/$unit" ]
  done
  connect 7000
  join news:1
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
  server_starts server_reloads server_survives_a_crash proxies_of_debian_accept_the_recipes
  server_stays_down_with_invalid_settings server_ends_tls
  fleet_starts fleet_gets_keys_after_its_first_start fleet_reloads fleet_rotates_its_gossip_key fleet_survives_crashes
  purge_keeps_only_certificates
  last_release_runs router_is_updated_alone upgrade_needs_no_step
  fleet_rotates_its_gossip_key removal_stops_all_and_keeps_the_keys
)
for step in "${steps[@]}"; do
  echo "== $step, after $SECONDS s"
  "$step"
done
