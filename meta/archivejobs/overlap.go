package archivejobs

// overlap reports whether some text matches two patterns, where * is any text and ? one character.
func overlap(a, b string) bool {
	// rest[j] says whether a[i:] and b[j:] overlap, and next[j] says the same for a[i+1:].
	rest, next := make([]bool, len(b)+1), make([]bool, len(b)+1)
	for i := len(a); i >= 0; i-- {
		rest, next = next, rest
		for j := len(b); j >= 0; j-- {
			inA, inB := i < len(a), j < len(b)
			switch {
			case inA && a[i] == '*' || inB && b[j] == '*':
				rest[j] = inA && next[j] || inB && rest[j+1]
			case inA && inB:
				rest[j] = (a[i] == b[j] || a[i] == '?' || b[j] == '?') && next[j+1]
			default:
				rest[j] = !inA && !inB
			}
		}
	}
	return rest[0]
}
