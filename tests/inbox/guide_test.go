package inbox

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Each block of code begins with a comment that names its file.
func TestGuideQuotesTheExample(t *testing.T) {
	blocks := regexp.MustCompile("(?s)```python\n(.*?)\n(.*?)```").FindAllStringSubmatch(read(t, "docs/outbox.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no code")
	}
	indentation := regexp.MustCompile(`(?m)^ +`)
	for _, block := range blocks {
		file, code := "examples/python-inbox/"+strings.TrimLeft(block[1], "#/ "), block[2]
		if !strings.Contains(indentation.ReplaceAllString(read(t, file), ""), indentation.ReplaceAllString(code, "")) {
			t.Errorf("%s does not contain\n%s", file, code)
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
