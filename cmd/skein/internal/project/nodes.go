package project

import (
	"bytes"
	"errors"
	"iter"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The functions of this file edit YAML as nodes, which keep the order, the comments and Compose's tags.
// Those that read accept nil for a missing node.

// parse returns the value in a text, without aliases and merges, so that its parts can move to other files.
func parse(text []byte) (*yaml.Node, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	if len(document.Content) == 0 {
		return nil, errors.New("it is empty")
	}

	if err := document.Decode(new(any)); err != nil { // finds an alias that contains itself
		return nil, err
	}
	return expanded(document.Content[0]), nil
}

// parseOptions is [parse] for a file of Skein, whose keys can also have hyphens.
func parseOptions(text []byte) (*yaml.Node, error) {
	options, err := parse(text)
	for key := range entries(options) {
		key.Value = strings.ReplaceAll(key.Value, "-", "_")
	}
	return options, err
}

// expanded returns a deep copy of n, in which aliases and merge keys (<<) are replaced by their values.
func expanded(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return expanded(n.Alias)
	}

	result := *n
	result.Anchor, result.Content = "", nil
	for _, child := range n.Content {
		result.Content = append(result.Content, expanded(child))
	}

	merged := remove(&result, "<<")
	for _, source := range append(items(merged), merged) { // merged is a list of mappings, or one mapping
		for key, value := range entries(source) {
			if valueOf(&result, key.Value) == nil {
				result.Content = append(result.Content, key, value)
			}
		}
	}
	return &result
}

func encode(n *yaml.Node) ([]byte, error) {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(n), encoder.Close())
	return text.Bytes(), err
}

// entries returns the keys and values that a mapping has at the time of the call.
func entries(m *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	var content []*yaml.Node
	if m != nil && m.Kind == yaml.MappingNode {
		content = slices.Clone(m.Content)
	}

	return func(yield func(key, value *yaml.Node) bool) {
		for pair := range slices.Chunk(content, 2) {
			if !yield(pair[0], pair[1]) {
				return
			}
		}
	}
}

func items(n *yaml.Node) []*yaml.Node {
	if n == nil || n.Kind != yaml.SequenceNode {
		return nil
	}
	return n.Content
}

// lineOf returns the line of the first key or value below a node that matches, or 0.
func lineOf(n *yaml.Node, matches func(string) bool) int {
	if n == nil {
		return 0
	}
	if n.Kind == yaml.ScalarNode && matches(n.Value) {
		return n.Line
	}

	for _, child := range n.Content {
		if line := lineOf(child, matches); line != 0 {
			return line
		}
	}
	return 0
}

func textOf(n *yaml.Node) string {
	if n == nil || n.Tag == "!!null" {
		return ""
	}
	return n.Value
}

// listOf returns the items of an option, which is a sequence or a text such as a,b or ["a", "b"].
func listOf(n *yaml.Node) []string {
	list := strings.FieldsFunc(textOf(n), func(r rune) bool { return strings.ContainsRune(`[]", `+"\n", r) })
	for _, item := range items(n) {
		list = append(list, item.Value)
	}
	return list
}

func valueOf(m *yaml.Node, name string) *yaml.Node {
	for key, value := range entries(m) {
		if key.Value == name {
			return value
		}
	}
	return nil
}

// remove deletes a key, and returns its value.
func remove(m *yaml.Node, name string) *yaml.Node {
	value := valueOf(m, name)
	if value != nil {
		at := slices.Index(m.Content, value)
		m.Content = slices.Delete(m.Content, at-1, at+1)
	}
	return value
}

func set(m *yaml.Node, name string, value *yaml.Node) {
	if old := valueOf(m, name); old != nil {
		*old = *value
		return
	}
	m.Content = append(m.Content, scalar(name), value)
}

// child returns the value of a key, and creates it unless it has that kind.
func child(m *yaml.Node, name string, kind yaml.Kind) *yaml.Node {
	if value := valueOf(m, name); value == nil || value.Kind != kind {
		set(m, name, &yaml.Node{Kind: kind})
	}
	return valueOf(m, name)
}

func add(sequence *yaml.Node, texts ...string) {
	for _, text := range texts {
		sequence.Content = append(sequence.Content, scalar(text))
	}
}

func scalar(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}
