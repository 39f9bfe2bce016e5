package filework

import "github.com/anishathalye/porcupine"

// maxSearchSteps bounds the search for a valid order of one history. It counts steps rather than time, so
// that a seed's result does not depend on the machine.
const maxSearchSteps = 50_000_000

// checkOrder fails the run unless it shows within maxSteps that the calls are linearizable.
func (m *Model) checkOrder(property string, model porcupine.Model, calls []porcupine.Operation, maxSteps int) {
	if m.Err != nil {
		return
	}
	step, steps := model.Step, 0
	model.Step = func(state, input, output any) (bool, any) {
		steps++
		if steps > maxSteps { // Refusing every step ends the search.
			return false, state
		}
		return step(state, input, output)
	}
	switch valid := porcupine.CheckOperations(model, calls); {
	case valid:
	case steps > maxSteps:
		m.Fail("%s: the check of %d operations is undecided after %d steps", property, len(calls), maxSteps)
	default:
		m.Fail("%s: the history of %d operations is not linearizable", property, len(calls))
	}
}
