package hostio

import "context"

// Await runs f and returns its result, or the context's cause if the context ends first.
// In that case f keeps running, so the caller must not reuse what f refers to. It is for
// calls that cannot be interrupted, such as opening a FIFO or writing to a full pipe.
func Await[T any](ctx context.Context, f func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var zero T
	if ctx.Err() != nil {
		return zero, context.Cause(ctx)
	}
	done := make(chan result, 1)
	go func() {
		value, err := f()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}

// Do is Await for a function that returns only an error.
func Do(ctx context.Context, f func() error) error {
	_, err := Await(ctx, func() (struct{}, error) { return struct{}{}, f() })
	return err
}
