package hsmstore_test

import (
	"context"
	"testing"

	"chancery/hsmstore"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestNodeFollowsTheRowsOfOtherNodes(t *testing.T) {
	for standing, want := range map[hsmstore.Standing]hsmstore.State{
		hsmstore.StandingActive:  hsmstore.Up,
		hsmstore.StandingFenced:  hsmstore.Fenced,
		hsmstore.StandingDrained: hsmstore.Out,
	} {
		node, key := newFollower(t, hsmstore.KeyUsable, hsmstore.StandingActive, hsmstore.Up)
		node.nodes.Rows = func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
			keys := []hsmstore.KeyRecord{{Name: "k", State: hsmstore.KeyDisabled, Members: []string{"beta", "gamma"}, Description: "new"}}
			return keys, []hsmstore.HSMRecord{{Name: "beta", Standing: standing}}, inject.Point("reading the rows")
		}
		eachFault(t, "Sync", node.Sync)

		expect.Equal(t, "the key's state", key.State(), hsmstore.KeyDisabled)
		expect.Equal(t, "the key's HSMs", key.HSMs(), []string{"beta", "gamma"})
		expect.Equal(t, "the key's description", key.Description(), "new")
		expect.Equal(t, "the state of an HSM that is "+string(standing), node.HSMs()[0].State, want)
	}
}

func TestNodeForgetsAnHSMThatAnotherHasRemoved(t *testing.T) {
	node, _ := newFollower(t, hsmstore.KeyUsable, hsmstore.StandingActive, hsmstore.Up)
	node.nodes.Rows = func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
		return nil, []hsmstore.HSMRecord{{Name: "beta", Standing: hsmstore.StandingRemoved}}, nil
	}

	expect.ErrorIs(t, "Sync", node.Sync(t.Context()), nil)
	expect.Equal(t, "the number of HSMs", len(node.HSMs()), 0)
}
