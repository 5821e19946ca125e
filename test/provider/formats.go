package provider

import "fmt"

// openAI is the format of /v1/chat/completions.
type openAI struct{}

const chunk = `data: {"id":"c","object":"chat.completion.chunk","model":"m",` +
	`"choices":[{"index":0,"delta":{%s},"finish_reason":%s}]%s}`

func (openAI) startEvent(*call) string {
	return fmt.Sprintf(chunk, `"role":"assistant","content":""`, "null", "")
}

func (openAI) tokenEvent(word string) string {
	return fmt.Sprintf(chunk, fmt.Sprintf(`"content":%q`, word), "null", "")
}

func (openAI) usage(c *call) string {
	if c.modelHas("silent") {
		return ""
	}
	return fmt.Sprintf(`,"usage":{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}`,
		c.used.Input, c.used.Output, c.used.Input+c.used.Output)
}

func (o openAI) endEvent(c *call) string {
	const done = "\n\ndata: [DONE]"
	if c.modelHas("strict") {
		return fmt.Sprintf(chunk, "", `"stop"`, o.usage(c)) + done
	}
	last := fmt.Sprintf(chunk, "", `"stop"`, "")
	if c.req.Options != nil && c.req.Options.Usage && !c.modelHas("silent") {
		last += "\n\n" + `data: {"id":"c","object":"chat.completion.chunk","model":"m","choices":[]` + o.usage(c) + "}"
	}
	return last + done
}

func (openAI) errorEvent() string {
	return `data: {"error":{"message":"it broke","type":"server_error"}}`
}

func (o openAI) response(c *call, text string) string {
	return fmt.Sprintf(`{"id":"c","object":"chat.completion","model":"m",`+
		`"choices":[{"index":0,"message":{"role":"assistant","content":%q},"finish_reason":"stop"}]%s}`,
		text, o.usage(c))
}

// anthropic is the format of /v1/messages.
type anthropic struct{}

func (anthropic) startEvent(c *call) string {
	usage := ""
	if !c.modelHas("silent") {
		usage = fmt.Sprintf(`,"usage":{"input_tokens":%d,"output_tokens":1}`, c.used.Input)
	}
	const start = "event: message_start\n" +
		`data: {"type":"message_start","message":{"id":"m","type":"message","role":"assistant","content":[]`
	return start + usage + "}}\n\n" +
		"event: content_block_start\n" +
		`data: {"type":"content_block_start","index":0,"content_block":{"type":"text","text":""}}`
}

func (anthropic) tokenEvent(word string) string {
	return "event: content_block_delta\n" +
		fmt.Sprintf(`data: {"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":%q}}`, word)
}

func (anthropic) endEvent(c *call) string {
	usage := ""
	if !c.modelHas("silent") {
		usage = fmt.Sprintf(`,"usage":{"output_tokens":%d}`, c.used.Output)
	}
	return "event: content_block_stop\n" + `data: {"type":"content_block_stop","index":0}` + "\n\n" +
		"event: message_delta\n" + `data: {"type":"message_delta","delta":{"stop_reason":"end_turn"}` + usage + "}\n\n" +
		"event: message_stop\n" + `data: {"type":"message_stop"}`
}

func (anthropic) errorEvent() string {
	return "event: error\n" + `data: {"type":"error","error":{"type":"overloaded_error","message":"it broke"}}`
}

func (anthropic) response(c *call, text string) string {
	usage := ""
	if !c.modelHas("silent") {
		usage = fmt.Sprintf(`,"usage":{"input_tokens":%d,"output_tokens":%d}`, c.used.Input, c.used.Output)
	}
	return fmt.Sprintf(`{"id":"m","type":"message","role":"assistant",`+
		`"content":[{"type":"text","text":%q}],"stop_reason":"end_turn"%s}`, text, usage)
}

// gemini is the format of :generateContent, and of :streamGenerateContent with alt=sse.
type gemini struct{}

const candidate = `{"candidates":[{"content":{"role":"model","parts":[{"text":%q}]}%s}]%s}`

func (gemini) startEvent(*call) string { return "" }

func (gemini) tokenEvent(word string) string { return "data: " + fmt.Sprintf(candidate, word, "", "") }

func (g gemini) endEvent(c *call) string { return "data: " + g.response(c, "") }

func (gemini) errorEvent() string {
	return `data: {"error":{"code":500,"message":"it broke","status":"INTERNAL"}}`
}

func (gemini) response(c *call, text string) string {
	usage := ""
	if !c.modelHas("silent") {
		usage = fmt.Sprintf(`,"usageMetadata":{"promptTokenCount":%d,"candidatesTokenCount":%d,"totalTokenCount":%d}`,
			c.used.Input, c.used.Output, c.used.Input+c.used.Output)
	}
	return fmt.Sprintf(candidate, text, `,"finishReason":"STOP"`, usage)
}

// transcription is the format of /v1/audio/transcriptions. It is never streamed.
type transcription struct{ openAI }

func (transcription) response(c *call, text string) string {
	if c.modelHas("silent") {
		return fmt.Sprintf(`{"text":%q}`, text)
	}
	return fmt.Sprintf(`{"text":%q,"usage":{"type":"tokens","input_tokens":%d,"output_tokens":%d,"total_tokens":%d}}`,
		text, c.used.Input, c.used.Output, c.used.Input+c.used.Output)
}
