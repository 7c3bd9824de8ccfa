package main

import (
	"fmt"
	"io"

	"chancery/verifier/policy"
)

// readPolicy returns the policy that --policy names, or nil.
func (s settings) readPolicy() (*policy.Policy, error) {
	if s.policy == "" {
		return nil, nil
	}

	text, err := readFile(s.policy, policy.MaxSize)
	if err != nil {
		return nil, err
	}
	p, err := policy.Parse(string(toUTF8(text)))
	if err != nil {
		return nil, fmt.Errorf("--policy %s: %w", s.policy, err)
	}
	return p, nil
}

func showCosignatures(out io.Writer, all []policy.Cosignature) {
	for _, c := range all {
		fmt.Fprintf(out, "cosigned     by %s at %s\n", printable(c.Witness), c.Time.Format("2006-01-02 15:04:05 MST"))
	}
}
