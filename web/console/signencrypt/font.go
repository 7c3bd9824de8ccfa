package signencrypt

import (
	"os"
	"strings"

	"chancery/formats/pdf"
	"chancery/formats/pdf/typeface"
)

// serverFonts are where Debian and Ubuntu, and then Fedora, install a font for Japanese, Chinese and Korean.
var serverFonts = []string{
	"/usr/share/fonts/opentype/noto/NotoSansCJK-Regular.ttc",
	"/usr/share/fonts/google-noto-sans-cjk-fonts/NotoSansCJK-Regular.ttc",
	"/usr/share/fonts/google-noto-cjk/NotoSansCJK-Regular.ttc",
}

// addServerFont attaches an installed font if a visible signature needs more than the built-in font, and the user has uploaded none.
// It reports false if the signature needs a font, and none is installed.
func addServerFont(fields map[string]string, attachments map[string][]byte) bool {
	isVisible := fields["rect"] != ""
	if !isVisible || attachments[pdf.FontAttachment] != nil || !needsFont(fields["name"]+fields["reason"]+fields["location"]) {
		return true
	}

	for _, path := range serverFonts {
		if font, err := os.ReadFile(path); err == nil && len(font) <= pdf.MaxFont {
			attachments[pdf.FontAttachment] = font
			return true
		}
	}
	return false
}

// needsFont reports whether the built-in font lacks a character of a text.
func needsFont(text string) bool {
	builtin, err := typeface.Builtin() // signing reports this error
	return err == nil && strings.ContainsFunc(text, func(r rune) bool {
		_, err := builtin.Glyph(r)
		return err != nil
	})
}
