package rebalance

import "math"

// The thresholds of a check. Decision 0058 explains them.
const (
	// tolerance is the share of its clients that the new group may serve worse than the old one.
	tolerance = 0.1
	// chance is the probability below which a worse result is not bad luck.
	chance = 0.003
)

// What clients need.
const (
	toConnect = "connect"
	toStream  = "open_stream"
	toStay    = "stay"
	toJoin    = "join"
	toKeep    = "keep_channels"
	toPush    = "push"
)

// check compares the groups in one thing that clients need.
type check struct {
	Need    string  `json:"need"`
	Clients int64   `json:"clients"` // of the new group
	Lost    int64   `json:"lost"`    // those of them that lack it
	Usual   float64 `json:"usual"`   // that share in the old group, unless Lost already omits the usual ones

	lenient bool // a few clients do not fail it, even if they are all
}

func newCheck(need string, clients, lost, usual float64) check {
	return check{Need: need, Clients: whole(clients), Lost: min(whole(lost), whole(clients)), Usual: min(usual, 1)}
}

// fails reports whether the new group serves no client, or clearly fewer than the old one.
func (c check) fails() bool {
	allowed := c.Usual + tolerance
	if float64(c.Lost) <= allowed*float64(c.Clients) {
		return false
	}

	servesNobody := c.Lost == c.Clients && c.Usual < tolerance && !c.lenient
	return servesNobody || binomialTail(c.Clients, c.Lost, allowed) < chance
}

// isBlind reports whether only Usual lets the check pass, and would do so even if no client were served.
func (c check) isBlind() bool {
	unexcused, worst := c, c
	unexcused.Usual, worst.Lost = 0, c.Clients
	return unexcused.fails() && !worst.fails()
}

// binomialTail returns the probability of at least k hits in n trials. k is above the mean, and p between 0 and 1.
func binomialTail(n, k int64, p float64) (sum float64) {
	logFactorial := func(x int64) float64 {
		result, _ := math.Lgamma(float64(x + 1))
		return result
	}

	const negligible = 1e-12
	for hits := k; hits <= n; hits++ {
		ways := logFactorial(n) - logFactorial(hits) - logFactorial(n-hits)
		exactly := math.Exp(ways + float64(hits)*math.Log(p) + float64(n-hits)*math.Log1p(-p))
		if exactly < negligible { // the later terms are smaller still
			break
		}
		sum += exactly
	}
	return sum
}
