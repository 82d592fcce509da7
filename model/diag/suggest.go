package diag

import "strings"

// maxTypoBytes bounds the cost of Closest on untrusted input.
const maxTypoBytes = 64

// Suggest returns "did you mean X?" if text looks like a misspelling of a candidate X. Otherwise it
// returns fallback.
func Suggest(text string, candidates []string, fallback string) string {
	if closest := Closest(text, candidates); closest != "" {
		return "did you mean " + closest + "?"
	}
	return fallback
}

// Closest returns the candidate most similar to text, ignoring case, or "" if none is similar. It
// tolerates one edit, plus one for every four bytes of text. The first candidate wins a tie.
func Closest(text string, candidates []string) string {
	if len(text) > maxTypoBytes {
		return ""
	}

	text = strings.ToLower(text)
	best := ""
	bestDistance := 2 + len(text)/4
	for _, candidate := range candidates {
		if distance := editDistance(text, strings.ToLower(candidate)); distance < bestDistance {
			best = candidate
			bestDistance = distance
		}
	}
	return best
}

// editDistance returns the Levenshtein distance between a and b, in bytes.
func editDistance(a, b string) int {
	// Only one row of the usual table is kept: after i bytes of a, row[j] is the distance between a[:i] and b[:j].
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost = 1 + min(diagonal, row[j], row[j+1])
			}
			diagonal = row[j+1]
			row[j+1] = cost
		}
	}
	return row[len(b)]
}
