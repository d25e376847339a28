// Package entrance has what a call passes before it reaches a service of the router: the rules of its method, the
// refusal of backends outside the fleet, the count of publishes, and the list of callers that a stop sends away.
// The router puts them in order, in chain.go.
package entrance
