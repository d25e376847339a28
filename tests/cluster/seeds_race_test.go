//go:build race

package cluster

// The race detector makes a seed eight times slower, so make check runs the others without it.
const usualSeeds = 1
