// Package topicrules draws the conclusions from the rules of namespaces on which edges, routers and doctor must agree:
// what Skein keeps of a broadcast, what a changed rule affects, and what a process allows if it lacks a rule. Package
// namespace declares the rules themselves.
package topicrules
