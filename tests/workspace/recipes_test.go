package workspace

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Each block of code begins with a comment that names its file.
func TestRecipesQuoteTheExample(t *testing.T) {
	block, indentation := regexp.MustCompile("(?s)```(?:tsx?|yaml)\n[#/]+ (.*?)\n(.*?)```"), regexp.MustCompile(`(?m)^ +`)
	read := func(file string) string {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		return indentation.ReplaceAllString(string(text), "")
	}
	_, chat, _ := strings.Cut(read("docs/never-miss-a-message.md"), "## Store each message once\n")
	chat, _, _ = strings.Cut(chat, "\n## ")
	_, model, _ := strings.Cut(read("examples/ai-chat/README.md"), "## Use a real model\n")
	for _, recipe := range []struct{ page, text, example string }{
		{"docs/never-miss-a-message.md", chat, "examples/workspace/"},
		{"docs/streamed-answers.md", read("docs/streamed-answers.md"), "examples/ai-chat/"},
		{"examples/ai-chat/guide.md", read("examples/ai-chat/guide.md"), "examples/ai-chat/"},
		{"examples/ai-chat/tools.md", read("examples/ai-chat/tools.md"), "examples/ai-chat/"},
		{"examples/ai-chat/README.md", model, "examples/ai-chat/"},
	} {
		page, text := recipe.page, recipe.text
		quotes := block.FindAllStringSubmatch(text, -1)
		if len(quotes) == 0 || 2*len(quotes) != strings.Count(text, "```") {
			t.Errorf("%s: only %d blocks name their file", page, len(quotes))
		}
		for _, quote := range quotes {
			if code := strings.TrimPrefix(quote[2], "namespaces:\n"); !strings.Contains(read(recipe.example+quote[1]), code) {
				t.Errorf("%s: %s does not contain\n%s", page, quote[1], code)
			}
		}
	}
}
