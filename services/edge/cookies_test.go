package edge

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/services/edge/internal/admit"
)

func TestUnsafeForwardingIsRejected(t *testing.T) {
	open := Mount{Path: "/open", MountOptions: MountOptions{Config: admit.Config{CheckOrigin: []string{"off"}}}}
	for want, change := range map[string]func(*Config){
		`"/socket": connect-cookies needs a list`: func(c *Config) { c.CheckOrigin = Default().CheckOrigin },
		`"/open": connect-cookies needs a list`:   func(c *Config) { c.Mounts = []Mount{open} },
		"only the connect handler receives":       func(c *Config) { c.Connect = admit.ConnectOpen },
		"neither the name of a cookie":            func(c *Config) { c.ConnectCookies = []string{"a=b"} },
		"name the cookies in connect-cookies":     func(c *Config) { c.ConnectHeaders = []string{"Cookie"} },
		"cannot be forwarded":                     func(c *Config) { c.ConnectHeaders = []string{"Webhook-Signature"} },
	} {
		c := Default()
		c.Connect, c.ConnectHandler, c.ConnectCookies = admit.ConnectHandler, "https://app.test", []string{"sessionid"}
		c.CheckOrigin = []string{"https://app.test"}
		if err := c.Validate(); err != nil {
			t.Fatal(err)
		}
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
