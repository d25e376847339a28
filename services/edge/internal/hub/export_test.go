package hub

// StepSize is the most that one step visits.
const StepSize = stepSize

// MaxVisits is the most work that the backlogs accept.
const MaxVisits = maxVisits
