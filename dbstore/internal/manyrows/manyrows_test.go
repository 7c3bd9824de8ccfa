package manyrows_test

import (
	"testing"

	"chancery/dbstore/internal/manyrows"
	"chancery/test/kit/expect"
)

func TestRowsTakeTheFewestStatements(t *testing.T) {
	insert := manyrows.New("thing", []string{"id"}, []string{"BIGINT"}, "")

	for rows, want := range map[int][]int{0: nil, 1: {1}, 8: {8}, 64: {64}, 74: {64, 8, 1, 1}} {
		var all [][]any
		for id := range rows {
			all = append(all, []any{id})
		}

		var lengths []int
		for _, values := range insert.Chunks(all) {
			lengths = append(lengths, len(values))
		}
		expect.Equal(t, "the rows of each statement", lengths, want)
	}
}
