// Package privatefield lets a public type carry a value that only strake's own commands can reach, so that it adds nothing to the API.
package privatefield

// Value is embedded under an unexported alias.
type Value[T any] struct{ value T }

func (v *Value[T]) pointer() *T { return &v.value }

// In returns the value that a struct embeds.
func In[T any](holder interface{ pointer() *T }) *T { return holder.pointer() }
