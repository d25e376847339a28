//go:build !linux

package proc

func reloadingMessage() string { return "RELOADING=1" }
