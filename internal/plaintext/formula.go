package plaintext

import "strings"

// EscapeFormula keeps a spreadsheet from treating text as a formula (OWASP, CSV injection). In locales with a decimal comma,
// spreadsheets split lines at semicolons instead; and Japanese ones also interpret full-width signs.
func EscapeFormula(cell string) string {
	var b strings.Builder
	last := ';'
	for _, r := range cell {
		if strings.ContainsRune(";\t\r\n", last) && strings.ContainsRune("=+-@\t\r＝＋－＠", r) {
			b.WriteByte('\'')
		}
		b.WriteRune(r)
		last = r
	}
	return b.String()
}
