package llm

import (
	"bytes"
	"cmp"
	"io"
	"mime"
	"mime/multipart"
	"strings"
)

// formBoundary returns the boundary of a multipart form, or "" if the body is not one. Some servers
// parse JSON regardless of Content-Type, so the body must actually start with the boundary.
func formBoundary(contentType string, body []byte) string {
	start := bytes.TrimLeft(body, "\r\n")
	if !bytes.HasPrefix(start, []byte("--")) {
		return ""
	}
	kind, params, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" || !bytes.HasPrefix(start[2:], []byte(params["boundary"])) {
		return ""
	}
	return params["boundary"]
}

// readForm reads the model and the prompt from a multipart form. It returns an error message for
// the client, or "".
func (pr *parsedRequest) readForm(boundary string) (problem string) {
	const malformed = "The body of the request is not a valid multipart form."
	form := multipart.NewReader(bytes.NewReader(pr.body), boundary)
	for {
		part, err := form.NextPart()
		if err == io.EOF {
			return ""
		} else if err != nil {
			return malformed
		}
		switch name := part.FormName(); {
		case strings.EqualFold(name, "model"):
			model, err := io.ReadAll(io.LimitReader(part, maxModelName+1))
			if err != nil || strings.EqualFold(part.Header.Get("Content-Transfer-Encoding"), "base64") {
				return malformed
			}
			pr.setModel(string(model))
		case name == "prompt":
			n, _ := io.Copy(io.Discard, part) // NextPart reports the error
			pr.prompt.text += n
		case name == "file" && pr.transcribes():
			pr.prompt.media += mediaTokens[audio]
		case strings.HasPrefix(name, "image"), name == "mask":
			pr.prompt.media += mediaTokens[image]
		case part.FileName() != "":
			pr.prompt.media += mediaTokens[cmp.Or(mediumOf([]byte(part.Header.Get("Content-Type"))), file)]
		}
	}
}
