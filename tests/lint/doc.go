// Package lint is empty. It exists because releases have it; make check runs the linters with .ci/lint.
package lint
