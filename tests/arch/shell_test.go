package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// newerBash has what bash 3.2 lacks, each with an example.
var newerBash = map[string]string{
	`\b(mapfile|readarray|coproc)\b`:                 `mapfile -t lines <file`,
	`\bwait -[nfp]`:                                  `wait -n`,
	`\b(declare|local|typeset) -\w*[Aglnu]`:          `declare -A sizes`,
	`\bshopt .*(globstar|lastpipe|inherit_errexit)`:  `shopt -s globstar`,
	`\$\{\w+\[-\d`:                                   `echo "${names[-1]}"`,
	`\$\{\w+(\[.\])?(,|\^|@[A-Za-z]\})`:              `echo "${name,,}"`,
	`\$\{\w+:\d*: ?-\d`:                              `echo "${name:0:-1}"`,
	`\|&|&>>|;;?&`:                                   `make |& tee log`,
	`\[\[? (! )?-v `:                                 `[[ -v name ]]`,
	`\{\w+\}[<>]`:                                    `exec {lock}>file`,
	`\$\{?(BASHPID|EPOCHSECONDS|EPOCHREALTIME)|%\(.`: `echo $BASHPID`,
}

// mayBeEmpty matches the creation of an array that can have no elements.
var mayBeEmpty = regexp.MustCompile(`(\w+)=\(("\$@"|"\$\{@:\d\}")?\)`)

// needsNewerBash returns the parts of a script at which bash 3.2 would fail.
func needsNewerBash(script string) (found []string) {
	code := regexp.MustCompile(`(?m)(^|\s)# .*`).ReplaceAllString(script, "")
	for pattern := range newerBash {
		found = append(found, regexp.MustCompile(pattern).FindAllString(code, -1)...)
	}
	// With set -u, it fails at an empty array. So a script must count the elements first, or have a default.
	for _, match := range mayBeEmpty.FindAllStringSubmatch(code, -1) {
		name := match[1]
		if strings.Contains(code, "${#"+name+"[@]}") {
			continue
		}
		unguarded := strings.ReplaceAll(code, "${"+name+`[@]+"${`+name+`[@]}"}`, "")
		found = append(found, regexp.MustCompile(`\$\{`+name+`\[[@*]\]\}`).FindAllString(unguarded, -1)...)
	}
	return found
}

func TestScriptsOfUsersSuitTheBashOfMacOS(t *testing.T) {
	t.Parallel()
	for _, example := range newerBash {
		if needsNewerBash(example) == nil {
			t.Errorf("the check accepts %s", example)
		}
	}
	if needsNewerBash(`args=("$@"); run "${args[@]}"`) == nil {
		t.Error("the check accepts an array that may be empty")
	}

	// The other scripts of .ci are for tests and releases, which need Linux.
	names := []string{"Makefile"}
	for _, name := range []string{"lib.sh", "pack.sh", "build", "deb", "go-client", "images", "tool", "web"} {
		names = append(names, ".ci/"+name)
	}
	for _, name := range slices.Concat(files(t, ""), files(t, ".sh")) {
		if !strings.HasPrefix(name, "deploy/") && !strings.HasPrefix(name, "examples/") {
			continue
		}
		text, _ := os.ReadFile(filepath.Join(root, name)) // fails for folders
		if strings.HasPrefix(string(text), "#!") {
			names = append(names, name)
		}
	}
	for _, name := range names {
		for _, part := range needsNewerBash(fileText(t, name)) {
			t.Errorf("%s has %q, which fails in bash 3.2", name, part)
		}
	}
}
