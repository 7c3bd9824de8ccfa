package integrity

import "chancery/audit"

// maxAttempts bounds how often a key was used under an intent.
func maxAttempts(l audit.Leaf) uint64 {
	n, _ := l.Uint(audit.TagMaxAttempts)
	return n * l.Messages()
}

// maxBatch is larger than any real batch. An intent that claims more could only serve to hide surplus signatures.
const maxBatch = 4096

// checkBatch checks an intent with audit.TagBatch, and its done entry unless that is nil. Only OCSP responses are signed in such
// batches.
func checkBatch(in audit.Leaf, index uint64, done *audit.Leaf) error {
	n, batch := in.Uint(audit.TagBatch)
	validSize := n >= 1 && n <= maxBatch
	switch {
	case !batch:
		return nil
	case in.Op != audit.OpOCSP || !validSize:
		return violate(index,
			"it is an intent for a batch of %d messages of operation %s; only OCSP responses are signed in batches, of 1 to %d",
			n, in.Op, maxBatch)
	case done == nil:
		return nil
	}

	return checkAttempts(in, index, *done)
}

// checkAttempts checks that each message of a batch was signed at least once, and no more often than its intent allows.
func checkAttempts(in audit.Leaf, index uint64, done audit.Leaf) error {
	n := in.Messages()
	list, _ := done.Get(audit.TagAttempts)
	var tries uint64
	for _, a := range audit.ParseAttempts(list) {
		tries += uint64(a.Count)
	}
	if tries < n || tries > maxAttempts(in) {
		return violate(index, "it records %d attempts for a batch of %d messages", tries, n)
	}
	return nil
}
