// Package debian follows the manual for the Debian package: under a real systemd in a QEMU
// guest, and behind nginx and Caddy. make check PART=package runs it.
package debian
