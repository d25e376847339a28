// Package workspace tests examples/workspace and examples/ai-chat, and the recipes that quote them.
package workspace
