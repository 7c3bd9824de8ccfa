package hsmstore_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

// objectsOnBoth lists the objects on the tokens m1 and m2.
func objectsOnBoth(t *testing.T, c *storetest.Cluster) []string {
	return slices.Concat(objectFiles(t, c.Dir, "m1"), objectFiles(t, c.Dir, "m2"))
}

// refuseRows makes the database refuse every entry that has a row of the type P.
func refuseRows[P audit.RowChange](c *cluster) {
	c.DB.Mu.Lock()
	defer c.DB.Mu.Unlock()

	c.DB.Refuse = func(p audit.RowChange) error {
		if _, refused := p.(P); refused {
			return errors.New("the row is refused")
		}
		return nil
	}
}

func TestAKeyThatTheLedgerRefusesIsRemoved(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	before := objectsOnBoth(t, c.Cluster)

	refuseRows[record.PutKey](c)
	spec := hsmstore.KeySpec{Name: "new", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)

	expect.Error(t, "GenerateKey", err, "the row is refused")
	expect.Equal(t, "the objects on the tokens", objectsOnBoth(t, c.Cluster), before)
}

func TestAGenerationThatFailsOnOneHSMLeavesNothingOnTheOther(t *testing.T) {
	c, control := newTokens(t)
	must(tryGenesis(t, c))
	c.Start(t)
	before := objectsOnBoth(t, c)

	first := hsmstore.KeySpec{Name: "first", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSMs: []string{"m1"}}
	second := hsmstore.KeySpec{Name: "second", Purpose: audit.PurposeDocument, Algorithm: "RSA-2048", HSMs: []string{"m2"}}
	control.HideMechanisms(t, pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN)
	_, err := c.Store.Lifecycle.GenerateKeys(t.Context(), granting(first.Act(), second.Act()), first, second)

	expect.Error(t, "GenerateKeys", err, "key second")
	expect.Equal(t, "the objects on the tokens", objectsOnBoth(t, c), before)
}

// A generation or an import can fail between making a copy and recording it.
func TestDestroyRemovesACopyThatWasNeverRecorded(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	before := objectsOnBoth(t, c.Cluster)

	refuseRows[record.KeyCopied](c)
	spec := hsmstore.KeySpec{Name: "new", Purpose: audit.PurposeDocument, Algorithm: "P-256"}
	_, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec)
	expect.Error(t, "GenerateKey", err, "recording the copy")

	act := quorum.DestroyKeyAct("new", hsmstore.ForTest(c.Store).AnyKey("new").SPKIHash())
	_, err = c.Store.Lifecycle.Destroy(t.Context(), granting(act), "new")
	must(err)
	expect.Equal(t, "the objects on the tokens", objectsOnBoth(t, c.Cluster), before)
}
