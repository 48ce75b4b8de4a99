package kafkaadmin

// Objection is what a check has against a change. Refusal is set if the change is known to miss its purpose, and must not be made.
// Warning is set if it may miss it, or if that could not be checked.
type Objection struct{ Refusal, Warning error }
