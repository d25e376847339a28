//go:build !race

package rawio

func connRead(fd int, p []byte) (int, error) { return Read(fd, p) }

func connWrite(fd int, p []byte) (int, error) { return Write(fd, p) }
