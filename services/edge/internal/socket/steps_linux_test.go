package socket

import "testing"

func TestLoopServesEventsBetweenItsSteps(t *testing.T) {
	for _, size := range []int{10 * scanChunk, 100 * scanChunk} {
		l := &loop{}
		for fd := range size {
			c := &nativeConn{fd: int32(fd)}
			l.table.add(c)
			l.posts = append(l.posts, c)
		}

		scans, posts := 1, 1
		for !l.scan() {
			scans++
		}
		for l.attendPosts() {
			posts++
		}
		if want := size / scanChunk; scans != want || posts != want || len(l.posts) != 0 {
			t.Errorf("%d sockets took %d steps to scan, and %d for their posts, want %d", size, scans, posts, want)
		}
	}
}
