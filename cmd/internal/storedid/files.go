package storedid

import (
	"regexp"
	"strings"
)

// filePath matches the routes that list, describe and download generated files.
var filePath = regexp.MustCompile(`^(.*?)(?:/containers/([\w-]+))?/files(?:/([\w-]+)(/content|:download)?)?$`)

// OwnFile reports whether Path names a file that a call of the owner has generated, or the files in the
// owner's container. base is the part of the path before that. If ok, SealResponse seals their descriptions.
func (e *Exchange) OwnFile() (base string, ok bool) {
	parts := filePath.FindStringSubmatch(e.Path)
	if parts == nil {
		return "", false
	}
	container, file := parts[2], parts[3]
	if container == "" {
		ok = e.owns(file) && mayBeGenerated(file)
	} else {
		ok = e.owns(container) && (file == "" || e.owns(file) || e.IsShared("files"))
	}
	e.describesFiles = ok && parts[4] == ""
	return parts[1], ok
}

func (e *Exchange) owns(text string) bool {
	_, whose := e.Key.open(e.Owner, text)
	return whose == own
}

// mayBeGenerated reports whether a sealed ID names a file of Anthropic or Gemini. OpenAI's files outside
// containers are uploads, which a search may cite to a tenant who does not own them.
func mayBeGenerated(sealed string) bool {
	prefix, rest := splitPrefix(sealed)
	return prefix == "file_" || strings.HasPrefix(rest, lowerCase.marker)
}
