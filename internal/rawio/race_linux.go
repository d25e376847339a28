//go:build race

package rawio

import "syscall"

// Package syscall tells the race detector that a response follows its request. With raw calls, it would report
// races in correct programs that have a client and its server in one process.

func connRead(fd int, p []byte) (int, error) { return counted(syscall.Read(fd, p)) }

func connWrite(fd int, p []byte) (int, error) { return counted(syscall.Write(fd, p)) }

func counted(n int, err error) (int, error) { return max(n, 0), err }
