// Package testkit has the helpers for tests that need nothing else of Skein. [Bubble] runs a test in virtual time, and
// [Log] records log lines for tests that read them concurrently. [CompareFile] compares output with a file.
//
// [CompareCPU], [CPUAtMost] and [Allocated] measure work. Benchmarks and fuzz targets use them to bound the work that a
// client can cause with each byte. A [Meter] finds the longest step of an event that concerns all topics or users.
package testkit
