// Package entrance has what a call passes before it reaches a service of the router: the rules of its method, the
// refusal of backends outside the fleet, the count of publishes, the warning about a request that exceeds a history,
// and the list of callers that a stop sends away. The router puts them in order, in chain.go.
package entrance
