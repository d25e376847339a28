// Package release rehearses a release for linux/amd64. It tags a clone of this checkout, publishes
// to a folder and to a registry on loopback, and uses each published file outside the checkout.
//
// The tests have the build tag e2e. They start a container engine, so they need root.
package release
