package pdf

import (
	"testing"

	"chancery/test/kit/expect"
)

func TestNamesInPDFDocEncoding(t *testing.T) {
	expect.Equal(t, "the name", decodeText("Podpis \x95\x9b \x9e \x84 \xa0 K\xe4ufer \x18"), "Podpis Łł ž — € Käufer ˘")
}
