// Package workspace tests examples/workspace, and the recipes that quote it.
package workspace
