// Package privatefield lets a public type carry a value that only strake's own commands can reach, so that it adds nothing to the API.
package privatefield

// Value is embedded under an unexported alias.
type Value[T any] struct{ value T }

func (v *Value[T]) pointer() *T { return &v.value }

// Holder is a pointer to a struct that embeds a Value.
type Holder[T any] interface{ pointer() *T }

// In returns the value that a struct embeds.
func In[T any](holder Holder[T]) *T { return holder.pointer() }
