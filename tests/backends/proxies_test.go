//go:build e2e

package backends

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/skein-mesh/skein/tests/process"
)

// startNginx puts the configuration of the example between the drivers and the routers, with one version of TLS.
func (f *fleet) startNginx(tls string) {
	dir, host := f.trustAnotherCA(), f.address(proxyHost)
	config := strings.NewReplacer(
		"server router-", fmt.Sprintf("server 127.1.%d.", f.number),
		"listen ", "listen "+host+":",
		"/etc/skein/tls/ca.crt", filepath.Join(f.dir, "ca.crt"),
		"/etc/skein/tls", dir,
		"ssl_protocols TLSv1.2 TLSv1.3;",
		fmt.Sprintf("ssl_protocols TLSv1.2 %[1]s; grpc_ssl_protocols %[1]s; proxy_ssl_protocols %[1]s;", tls),
	).Replace(read(f.t, "examples/router-proxy/nginx.conf"))
	if f.failureTimeout > 0 {
		config = strings.ReplaceAll(config, "read_timeout 15s", fmt.Sprintf("read_timeout %ds", f.failureTimeout+12))
	}
	write(f.t, filepath.Join(dir, "nginx.conf"), `daemon off; user root; pid nginx.pid; error_log stderr;
		events {} http { access_log off; client_body_temp_path body; `+config+"}")
	f.startProxy("nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr")
}

// startHAProxy puts the configuration of the example between the drivers and the routers.
func (f *fleet) startHAProxy() {
	dir := f.trustAnotherCA()
	config := strings.NewReplacer(
		" router-", fmt.Sprintf(" 127.1.%d.", f.number),
		"bind ", "bind "+f.address(proxyHost),
		"/etc/skein/tls/ca.crt", filepath.Join(f.dir, "ca.crt"),
		"/etc/skein/tls", dir,
	).Replace(read(f.t, "examples/router-proxy/haproxy.cfg"))
	if f.failureTimeout > 0 {
		config = strings.ReplaceAll(config, "fall 2", fmt.Sprint("fall ", (f.failureTimeout+1)/2))
	}
	write(f.t, filepath.Join(dir, "haproxy.cfg"), config)
	f.startProxy("haproxy", "-db", "-f", filepath.Join(dir, "haproxy.cfg"))
}

// startProxy starts a program, and makes it the only host that the drivers know.
func (f *fleet) startProxy(name string, args ...string) {
	f.proxy = process.New(f.t, name, name, "", args...).AsGroup()
	f.proxy.Launch(f.t)
	f.awaitPort(f.proxy, f.address(proxyHost)+":5002")
	f.hosts = []string{f.name}
	setAddresses(f.name, f.address(proxyHost))
}
