// Package inbox tests examples/python-inbox, and the guide that quotes it.
package inbox
