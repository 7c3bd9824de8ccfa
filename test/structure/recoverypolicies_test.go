package structure_test

import (
	"math"
	"path"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/cmd/features"
	"chancery/feature/recoverypolicy"
	"chancery/ops/replay"
)

// P12: anyone who adds a ledger operation or a row change says what becomes of it when the database is lost.
func TestEveryRecordHasARecoveryPolicy(t *testing.T) {
	ops, rows := map[audit.Op]int{}, map[string]int{}
	recoveryPolicies := replay.NewTable(features.All())
	for _, k := range recoveryPolicies.Kinds() {
		if k.What == "" || k.Recovery == 0 || k.Restore == 0 {
			t.Errorf("the kind %q lacks a name or a recovery policy", k.What)
		}

		for _, op := range k.Ops {
			ops[op]++
			rows, err := recoveryPolicies.DecisionRows(&audit.Leaf{Kind: audit.KindEvent, Op: op}, nil)
			if err != nil || (rows != nil) != (k.Recovery == recoverypolicy.Returns) {
				t.Errorf("operation %s must be journaled if, and only if, %q return in a recovery (%v)", op, k.What, err)
			}
		}

		for _, p := range k.Rows {
			typ := reflect.TypeOf(p)
			rows[strings.TrimPrefix(typ.PkgPath(), module)+"."+typ.Name()]++
		}
	}

	const table = "ops/replay/recoverypolicies.go and the Records of the features"
	for n := range math.MaxUint16 {
		if op := audit.Op(n); !strings.HasPrefix(op.String(), "op(") && ops[op] != 1 {
			t.Errorf("operation %s is %d times in %s; state its recovery policy once", op, ops[op], table)
		}
	}

	marked, found := regexp.MustCompile(`(?m)^func \((?:\w+ )?\*?(\w+)\) RowChange\(\)`), 0
	eachGoFile(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") || within(name, "test") || within(name, "hsmstore/internal/storetest") {
			return
		}
		for _, m := range marked.FindAllStringSubmatch(text, -1) {
			found++
			if typ := path.Dir(name) + "." + m[1]; rows[typ] != 1 {
				t.Errorf("row change %s is %d times in %s; state its recovery policy once", typ, rows[typ], table)
			}
		}
	})

	if found < len(rows) {
		t.Errorf("%d row changes were found in the sources, the table has %d", found, len(rows))
	}
}
