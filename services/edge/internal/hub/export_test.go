package hub

// StepSize is the most that one step visits.
const StepSize = stepSize
