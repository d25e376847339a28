//go:build e2e

package recipe

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestCommandsOfTheReadme(t *testing.T) {
	t.Parallel()
	commands := regexp.MustCompile("(?s)```sh\n(.*?)(skein dev .*?)\n```").FindStringSubmatch(example(t, "README.md"))
	if commands == nil {
		t.Fatal("the README does not start skein dev")
	}
	a := process.Addresses(t, 4)
	dir := configure(t, a[0], a[1], "http://"+a[2], "")
	script := commands[1] + "printf %s \"$SKEIN_API_KEY\" >key\nexec " + commands[2] + " --admin " + a[3]
	path := "PATH=" + filepath.Dir(process.Built(t, "skein")) + ":" + os.Getenv("PATH")
	process.New(t, "dev", "bash", a[3], "-ec", script).In(dir).With(path).Start(t)

	key, err := os.ReadFile(filepath.Join(dir, "key"))
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]int{string(key): http.StatusOK, "another": http.StatusUnauthorized} {
		c := call{Path: "/v1/disconnect", Body: `{"user": "ada"}`, Headers: map[string]string{"Authorization": "Bearer " + key}}
		if status, body := post(t, a[1], c); status != want {
			t.Errorf("key %q: got %d %s, want %d", key, status, body, want)
		}
	}
}
