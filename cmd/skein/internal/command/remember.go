package command

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Maximum ages of the stored members of a fleet.
const (
	learnAgain = time.Minute         // before the members are requested again
	forgetTime = 30 * 24 * time.Hour // after the last command
)

// memory contains the members of fleets that earlier commands reached, by the configured
// addresses. With it, a command works although the configured router is down.
type memory map[string]remembered

type remembered struct {
	Addresses []string  `json:"addresses"`
	At        time.Time `json:"at"`
}

// memoryFile returns the path of the stored members; "" if the user has no cache folder.
func (c *Client) memoryFile() string {
	folder := c.Getenv("XDG_CACHE_HOME")
	if home := c.Getenv("HOME"); folder == "" && home != "" {
		folder = filepath.Join(home, ".cache")
	}
	if folder == "" {
		return ""
	}
	return filepath.Join(folder, "skein", "fleets.json")
}

// recall returns the memory, which is empty if there is none.
func (c *Client) recall() memory {
	m := memory{}
	text, err := os.ReadFile(c.memoryFile())
	if err != nil {
		return memory{}
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return memory{}
	}
	return m
}

func memoryKey(flag string, configured []string) string {
	return flag + " " + strings.Join(configured, ",")
}

// learn requests the members of the fleet behind conn and remembers them, unless it
// did so a moment ago. Commands do not depend on it, so errors are ignored.
func (c *Client) learn(ctx context.Context, conn *grpc.ClientConn) {
	file := c.memoryFile()
	now := time.Now()
	if file == "" {
		return
	}

	m := c.recall()
	routers := memoryKey(flagRouter, c.Routers)
	presence := memoryKey(flagPresence, c.PresenceInstances)
	if now.Sub(m[routers].At) < learnAgain {
		return
	}

	resp, err := adminv1.NewAdminServiceClient(c.Bounded(conn)).ListMembers(ctx, &adminv1.ListMembersRequest{})
	if err != nil {
		return
	}

	found := memory{routers: {At: now}, presence: {At: now}}
	for _, member := range resp.GetMembers() {
		key := presence
		if member.GetRole() == adminv1.Role_ROLE_ROUTER {
			key = routers
		}
		if _, _, err := net.SplitHostPort(member.GetAddress()); err == nil { // in-memory addresses of skein dev have no port
			found[key] = remembered{append(found[key].Addresses, member.GetAddress()), now}
		}
	}

	// The file also serves the user's other fleets.
	for key, r := range m {
		if _, fresh := found[key]; !fresh && now.Sub(r.At) < forgetTime {
			found[key] = r
		}
	}
	found.write(file)
}

// write replaces the file in one step: commands may run at the same time.
func (m memory) write(file string) {
	text, err := json.Marshal(m)
	if err != nil {
		return
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return
	}

	fresh, err := os.CreateTemp(filepath.Dir(file), "fleets-*")
	if err != nil {
		return
	}

	_, err = fresh.Write(text)
	err = errors.Join(err, fresh.Close())
	if err == nil {
		err = os.Rename(fresh.Name(), file)
	}
	if err != nil {
		_ = os.Remove(fresh.Name()) // the old file stays
	}
}

// others returns the remembered members that are not configured.
func (c *Client) others(flag string, configured []string) []string {
	return slices.DeleteFunc(c.recall()[memoryKey(flag, configured)].Addresses, func(address string) bool {
		return slices.Contains(configured, address)
	})
}
