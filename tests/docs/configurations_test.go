//go:build e2e

package docs

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// documented is a configuration that users copy, reduced to the options that decide about access.
type documented struct {
	source  string // the file that has it
	options *yaml.Node
}

var (
	yamlBlock      = regexp.MustCompile("(?s)```yaml\n(.*?)```")
	namespacesFlag = regexp.MustCompile(`--namespaces[ =]'(\[[^']*\])'`)

	accessOption = regexp.MustCompile(`^(namespaces|strict|mounts|check_origin|api_keys|supabase(_keys)?|` +
		`connect(_handler|_cookies|_headers)?|token_(secrets|keys|jwks|issuer|audience|require_exp|user_claim))$`)
)

// documentedConfigurations returns the different configurations in the pages, examples and deployments of a checkout.
func documentedConfigurations(t *testing.T, root string) (all []documented) {
	t.Helper()
	seen := map[string]bool{}
	for _, file := range copiedFiles(t, root) {
		for _, text := range yamlTexts(t, filepath.Join(root, file)) {
			var document yaml.Node
			if yaml.Unmarshal([]byte(text), &document) != nil {
				continue // a template of the chart, or an example of a mistake
			}

			for _, options := range accessOptions(&document) {
				if text := encoded(t, options); !seen[text] {
					seen[text] = true
					all = append(all, documented{file, options})
				}
			}
		}
	}
	return all
}

func copiedFiles(t *testing.T, root string) (files []string) {
	t.Helper()
	generated := []string{"node_modules", "decisions", "templates", "files", "options.yaml"}
	for _, folder := range []string{"docs", "examples", "deploy"} {
		err := fs.WalkDir(os.DirFS(root), folder, func(path string, entry fs.DirEntry, err error) error {
			skipped := err == nil && slices.Contains(generated, entry.Name())
			switch {
			case skipped && entry.IsDir():
				return fs.SkipDir
			case !skipped && (strings.HasSuffix(path, ".md") || strings.HasSuffix(path, ".yaml")):
				files = append(files, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func yamlTexts(t *testing.T, path string) (texts []string) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if strings.HasSuffix(path, ".yaml") {
		return []string{string(content)}
	}

	for _, block := range yamlBlock.FindAllStringSubmatch(string(content), -1) {
		texts = append(texts, block[1])
	}
	for _, flag := range namespacesFlag.FindAllStringSubmatch(string(content), -1) {
		texts = append(texts, "namespaces: "+flag[1])
	}
	return texts
}

// accessOptions finds the mappings that configure namespaces or a login, as YAML keys or as variables of Compose.
func accessOptions(node *yaml.Node) (all []*yaml.Node) {
	options := &yaml.Node{Kind: yaml.MappingNode}
	for i := 0; node.Kind == yaml.MappingNode && i+1 < len(node.Content); i += 2 {
		name, isVariable := strings.CutPrefix(node.Content[i].Value, "SKEIN_")
		name, value := strings.ToLower(name), node.Content[i+1]

		passedOn := isVariable && (value.Value == "" || strings.HasPrefix(value.Value, "$"))
		if !accessOption.MatchString(name) || passedOn {
			continue
		}
		if parsed := new(yaml.Node); isVariable && yaml.Unmarshal([]byte(value.Value), parsed) == nil && parsed.Kind != 0 {
			value = parsed.Content[0]
		}
		options.Content = append(options.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, value)
	}

	decisive := strings.Fields("namespaces connect connect_handler token_secrets token_keys token_jwks api_keys")
	if slices.ContainsFunc(decisive, func(key string) bool { return valueOf(options, key) != nil }) {
		return []*yaml.Node{options}
	}
	for _, child := range node.Content {
		all = append(all, accessOptions(child)...)
	}
	return all
}

func valueOf(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return nil
}

func eachNode(node *yaml.Node, visit func(*yaml.Node)) {
	visit(node)
	for _, child := range node.Content {
		eachNode(child, visit)
	}
}

// encoded returns the text of a node in the layout of its source, without comments.
func encoded(t *testing.T, node *yaml.Node) string {
	t.Helper()
	eachNode(node, func(n *yaml.Node) { n.HeadComment, n.LineComment, n.FootComment = "", "", "" })

	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(node); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// deletion is a configuration with one line, key or element less.
type deletion struct {
	deleted string // as it stood in the file
	text    string // of the remaining file
}

// deletionsOf returns all different files that lack one line, one key of a mapping or one element of a list.
func deletionsOf(t *testing.T, options *yaml.Node) (all []deletion) {
	t.Helper()
	add := func(deleted, text string) {
		known := slices.ContainsFunc(all, func(d deletion) bool { return d.text == text })
		if !known {
			all = append(all, deletion{strings.Join(strings.Fields(deleted), " "), text})
		}
	}

	lines := slices.Collect(strings.Lines(encoded(t, options)))
	for i, line := range lines {
		add(line, strings.Join(slices.Concat(lines[:i], lines[i+1:]), ""))
	}

	eachNode(options, func(parent *yaml.Node) {
		whole, width := parent.Content, 1
		if parent.Kind == yaml.MappingNode {
			width = 2
		}

		for i := 0; i < len(whole); i += width {
			deleted := encoded(t, &yaml.Node{Kind: parent.Kind, Content: whole[i : i+width]})
			parent.Content = slices.Concat(whole[:i], whole[i+width:])
			add(deleted, encoded(t, options))
		}
		parent.Content = whole
	})
	return all
}
