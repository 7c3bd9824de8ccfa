package clienterror_test

import (
	"fmt"
	"net/http"
	"testing"

	"chancery/ca/clienterror"
	"chancery/test/kit/expect"
)

func TestOnlyTransientFailuresHaveRetryAfter(t *testing.T) {
	for class, want := range map[clienterror.Class]string{clienterror.Busy: "1", clienterror.NoRoom: "30", clienterror.Conflict: ""} {
		header := http.Header{}
		class.SetRetryAfter(header)
		expect.Equal(t, fmt.Sprint("Retry-After with status ", class.Status()), header.Get("Retry-After"), want)
	}
}
