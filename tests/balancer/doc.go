// Package balancer tests real edges behind HAProxy and nginx from Debian, with the
// configuration files of deploy/. Thousands of clients reconnect like phoenix.js.
//
// The tests have the build tag e2e. They use the programs that make build created in
// bin/, or those in the folder SKEIN_BIN. Each edge has its own loopback address, so that
// the configuration files work unchanged. The tests of Caddy and Traefik also have the tag
// conda; make kube runs them.
package balancer
