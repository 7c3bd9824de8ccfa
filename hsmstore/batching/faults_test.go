package batching_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

func TestFailureOfEachStepReleasesNoResult(t *testing.T) {
	spec := hsmstore.KeySpec{Name: "papers", Purpose: audit.PurposeDigest, Algorithm: "P-256"}
	alone := &hsmstore.SignRequest{Op: audit.OpDigest}

	for name, c := range map[string]struct {
		alone *hsmstore.SignRequest
		steps []string
	}{
		"in a batch": {nil, []string{"entry digest-batch intent", "m1: sign", "finish", "entry digest-batch done"}},
		"alone":      {alone, []string{"entry digest intent", "m1: sign", "finish", "entry digest done"}},
	} {
		for _, step := range c.steps {
			t.Run(name+" "+step, func(t *testing.T) {
				cluster, simulator := storetest.SimulatedCA(t, spec)
				simulator.Always(step, storetest.Failing)

				lane := batching.Lane{Key: cluster.Key(t, spec.Name), Op: audit.OpDigestBatch}
				got, err := new(batching.Batcher).Do(t.Context(), lane, batching.Use{
					Message: keyuse.DigestMessage(make([]byte, 32)), Action: "sign", Alone: c.alone,
					Finish: func(answer []byte) ([]byte, error) { return answer, simulator.Take("finish") },
				})
				expect.Error(t, "Do", err, storetest.ErrInjected.Error())
				expect.Equal(t, "the value", got.Value, nil)
			})
		}
	}
}
