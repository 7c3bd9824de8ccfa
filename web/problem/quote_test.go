package problem

import "testing"

func TestQuoteKeepsLetters(t *testing.T) {
	if got, want := Quote("Größe 鍵\u202e<"), `"Größe 鍵\u202e\x3c"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestShortenedTextEndsInDots(t *testing.T) {
	if got, want := PrintableText("a long näme…"), "a long n?me..."; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
