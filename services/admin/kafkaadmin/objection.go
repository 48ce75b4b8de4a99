package kafkaadmin

// Objection is what a check has against a change. Refusal is set if the change is known to miss its purpose, and must not be made.
// Warning is set if it may miss it, or if that could not be checked.
type Objection struct {
	Refusal, Warning error
	// Futile means that the Warning is about a change which has no effect as things stand. Commands and files may prepare for a later
	// state, so only forms refuse it.
	Futile bool
}

// InForm returns the objection as a form has it.
func (o Objection) InForm() Objection {
	if o.Futile && o.Refusal == nil {
		return Objection{Refusal: o.Warning}
	}
	return o
}
