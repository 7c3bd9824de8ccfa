package textfile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"chancery/internal/textfile"
	"chancery/test/kit/expect"
)

func TestByteOrderMarksChooseTheEncoding(t *testing.T) {
	const want = "é𝄞\r\n"
	for name, saved := range map[string]string{
		"UTF-8":             want,
		"UTF-8 with a mark": "\ufeff" + want,
		"UTF-16LE":          "\xff\xfe\xe9\x00\x34\xd8\x1e\xdd\r\x00\n\x00",
		"UTF-16BE":          "\xfe\xff\x00\xe9\xd8\x34\xdd\x1e\x00\r\x00\n",
	} {
		read, err := io.ReadAll(textfile.Reader(iotest.OneByteReader(strings.NewReader(saved))))
		expect.ErrorIs(t, "Reader of "+name, err, nil)
		expect.Equal(t, "Reader of "+name, string(read), want)
		expect.Equal(t, "Text of "+name, string(textfile.Text([]byte(saved))), want)
	}
}

func TestDataWithoutAMarkIsUnchanged(t *testing.T) {
	for _, data := range []string{"", "\xff", "\x30\x82\xff\xfe", "a\x00b\x00"} {
		expect.Equal(t, "Text", string(textfile.Text([]byte(data))), data)
	}
}
