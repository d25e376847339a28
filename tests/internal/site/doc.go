// Package site builds the manual's site, and uses it in Chromium. The tests run in a network namespace that reaches no
// other host.
package site
