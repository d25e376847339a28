package keyfile

import (
	"regexp"
	"slices"
	"strings"
)

const capitalized = `(?:\p{Lu}\p{Ll}{2,})*`

var (
	letterRun = regexp.MustCompile(`[\pL\d]+`)
	// spelledWord matches TOKEN, token, Token, tokenSecret, myJWTSecret and base64.
	spelledWord = regexp.MustCompile(wholly(
		`\p{Lu}{2,20}\d{0,3}`, `\p{Lu}?\p{Ll}{2,20}`+capitalized+`(?:\p{Lu}{2,4}`+capitalized+`)?\d{0,3}`,
		`\p{Lo}+`,
	))
	generatedLine = regexp.MustCompile(`(?m)^[\w+/=-]{32,}$`)
)

// readable reports whether a person seems to have written a text: most of its letters and digits form words.
func readable(text string) bool {
	words, all, longest := 0, 0, 0
	for _, run := range letterRun.FindAllString(text, -1) {
		all += len(run)
		if spelledWord.MatchString(run) {
			words += len(run)
			longest = max(longest, len(run))
		}
	}
	return longest >= 3 && 3*words >= 2*all
}

var anySpace = regexp.MustCompile(`\p{Zs}`)

// plain returns a text without comments at the ends of its lines, and without the special spaces of web pages.
func plain(text string) string {
	return endComment.ReplaceAllString(anySpace.ReplaceAllString(text, " "), "")
}

func hasGeneratedLine(text string) bool {
	return slices.ContainsFunc(generatedLine.FindAllString(text, -1), func(line string) bool { return !readable(line) })
}

var (
	markup = regexp.MustCompile(`(?is)` + anyOf(
		`^<[a-z][\w:]*[ >].*</[a-z][\w:]*>`, `<[a-z]+ [a-z:-]{3,}=["']`, `^<(?:!-- |\?php|head>|body>|title>|br />)`,
		`^\[\s*\{\s*"\w+":`,
	))

	// failureWord matches what servers, proxies and download tools say instead of returning a file.
	failureWord = regexp.MustCompile(`(?i)\b` + anyOf(
		`(?:server )?errors?|\w*exception|traceback|fatal|fail(?:ed|ure|s)|invalid|unable|unexpected|unsupported|went wrong`,
		`(?:access |permission )?denied|unknown|banned|disabled|suspended|overloaded|please (?:wait|try|come|contact)`,
		`forbidden|unauthori[sz]ed|unauthenticated|authentication|authorization|expired|rejected|blocked`,
		`(?:sign|log) ?in|(?:is|are|payment|upgrade) required|enable javascript|missing`,
		`unavailable|unreachable|refused|timed out|time ?out|upstream|bad (?:gateway|request)|maintenance|offline`,
		`too many requests|rate limit\w*|exceeded|(?:try again|retry) (?:later|in|after)|temporarily|connection reset`,
		`redirect\w*|moved permanently|(?:has|been) moved|no (?:such|healthy|route|server|longer)|default backend`,
		`not (?:be )?(?:found|allowed|available|authorized|configured|exist|connect|resolve|have permission)`,
		`cannot (?:get|find|open|connect)|https?|curl|wget|jwks|(?:status|code):? [345]\d\d|^[345][0-2]\d`,
	) + `\b`)
	// A list of random words has neither punctuation nor these words.
	punctuation = regexp.MustCompile(`[\pL\d)"'][.,:;!?](?:\s|$)|^\p{Lu}\pL* (?:\p{Lu}+ )?\p{Ll}| /\S`)
	smallWord   = regexp.MustCompile(`(?i)\b(?:the|an?|is|are|was|has|to|of|for|in|or|by|no|not|your?|this|while)\b`)

	sampleWords = regexp.MustCompile(`(?i)` + anyOf(
		`(?:change|replace)(?:me|[ _-]?(?:this|in[ _-]?prod|(?:me|it|with)(?:[^a-z]|$)))`, `placeholder`,
		`(?:^|[^a-z])your[ _-].*`+secretWord, `(?:example|sample|dummy)[ _-]?`+secretWord,
		secretWord+`[ _-](?:goes[ _-])?here`,
	))

	filePath = regexp.MustCompile(wholly(
		`(?:file://|@|~|\.\.?|[A-Z]:)?(?:[/\\][\w.@-]+){2,}`, `[\w./-]+\.(?:json|jwks|pem|key|pub|crt)`,
	))
	onlyWords = regexp.MustCompile(`^\pL[\p{Ll}\d ]+$`)
	requestID = regexp.MustCompile(`\s\S{20,}`)
	prose     = regexp.MustCompile(`\pL{2}[.,:]?\s+\pL{3}`)
)

// isFailure reports whether a text is an error message. A passphrase can contain the same words, so the
// less a text is written like a sentence, the more of them it needs.
func isFailure(text string) bool {
	found := failureWord.FindAllString(strings.NewReplacer("_", " ", "-", " ").Replace(text), -1)
	signs := len(strings.Fields(strings.Join(found, " ")))
	hasGrammar := punctuation.MatchString(text) || smallWord.MatchString(text)
	switch {
	case isSentence(text):
		return signs > 0
	case prose.MatchString(text) && hasGrammar:
		return signs > 1
	}
	return signs > 1 && 2*signs > len(letterRun.FindAllString(text, -1))
}

// isSentence reports whether a text is written like a sentence, in any language that has spaces.
func isSentence(text string) bool {
	return prose.MatchString(text) && punctuation.MatchString(text) && readable(requestID.ReplaceAllString(text, ""))
}

// isWordList reports whether nothing but its first capital letter distinguishes a text from random words.
func isWordList(text string) bool { return onlyWords.MatchString(text) && !smallWord.MatchString(text) }

func isPath(text string) bool { return filePath.MatchString(text) && readable(text) }
