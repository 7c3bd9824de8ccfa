package logformat_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

func TestDigestIsSeparatedByItsName(t *testing.T) {
	expect.Equal(t, "Digest", logformat.Digest("name", []byte("x")), sha256.Sum256([]byte("\x10chancery/name/v1x")))
}

func TestListIsReadAsItWasWritten(t *testing.T) {
	items := [][]byte{[]byte("one"), {}}
	encoded := logformat.EncodeList(items...)
	got, err := logformat.ParseList(encoded)
	expect.Outcome(t, "ParseList", err, "")
	expect.Equal(t, "the items", got, items)

	for _, size := range []int{1, 4, 6} {
		_, err := logformat.ParseList(encoded[:size])
		expect.Error(t, fmt.Sprint("ParseList of ", size, " bytes"), err, "truncated")
	}
}

func TestTreeAndBatchHaveTheRootOfRFC6962(t *testing.T) {
	items := [][]byte{{1}, {2}, {3}}
	var tree logformat.Tree
	var leaves []tlog.Hash
	for _, item := range items {
		leaves = append(leaves, logformat.BatchItemHash(item))
		tree.Add(logformat.BatchItemHash(item))
	}

	want := tlog.NodeHash(tlog.NodeHash(leaves[0], leaves[1]), leaves[2])
	expect.Equal(t, "Root", tree.Root(), want)
	expect.Equal(t, "BatchRoot", tlog.Hash(logformat.BatchRoot(items)), want)
}

func TestOnlyPurposesHaveNames(t *testing.T) {
	for p := range logformat.LastPurpose + 2 {
		parsed, err := logformat.ParsePurpose(p.String())
		isPurpose := p > 0 && p <= logformat.LastPurpose
		expect.Equal(t, "whether ParsePurpose returns "+p.String(), err == nil && parsed == p, isPurpose)
	}

	_, err := logformat.ParsePurpose("")
	expect.Error(t, "ParsePurpose of nothing", err, "unknown key purpose")
}

func TestNameOfADigestMustFitItsLengthByte(t *testing.T) {
	const longest = 255 - len("chancery//v1")

	expect.Boundary(t, "the length of the name", longest, longest+1, func(length int) (err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("%v", cause)
			}
		}()
		logformat.Digest(strings.Repeat("a", length), nil)
		return nil
	})
}
