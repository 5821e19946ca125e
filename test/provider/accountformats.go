package provider

import (
	"fmt"
	"strings"
)

// accountEndpoints answer a call, both as a whole and as events.
var accountEndpoints = map[string]func(*storedCall) (plain string, events []string){
	"responses": (*storedCall).response, "completions": (*storedCall).spokenChat, "generations": (*storedCall).image,
	"messages": (*storedCall).message, "interactions": (*storedCall).interaction,
	"generateContent": (*storedCall).content, "streamGenerateContent": (*storedCall).content,
}

func (c *storedCall) response() (plain string, events []string) {
	var items []string
	add := func(prefix, kind, more string) {
		items = append(items, fmt.Sprintf(`{"id":%q,"type":%q,"status":"completed"%s}`, c.newID(prefix), kind, more))
	}
	add("msg", "message", fmt.Sprintf(`,"role":"assistant","content":[{"type":"output_text","text":%q}]`, c.text))
	if c.uses("web_search", 2*webSearch) {
		for _, action := range []string{"search", "open_page", "search"} {
			add("ws", "web_search_call", fmt.Sprintf(`,"action":{"type":%q}`, action))
		}
	}
	if c.uses("file_search", fileSearch) {
		add("fs", "file_search_call", "")
	}
	if c.uses("code_interpreter", codeRun) {
		add("ci", "code_interpreter_call", fmt.Sprintf(`,"container_id":%q`, c.newID("cntr")))
	}
	if c.uses("image_generation", drawing) {
		add("ig", "image_generation_call", `,"result":"AAAA"`)
	}
	id := c.newID("resp")
	c.render = func(status string) string {
		result := `[` + strings.Join(items, ",") + `],"usage":{"input_tokens":100,"output_tokens":50,"total_tokens":150}`
		if status == "in_progress" {
			result = `[],"usage":null`
		}
		return fmt.Sprintf(`{"id":%q,"object":"response","status":%q,"output":%s}`, id, status, result)
	}
	events = []string{`{"type":"response.created","response":` + c.render("in_progress") + "}"}
	if c.status == "in_progress" { // the stream ends before the call
		return c.render(c.status), events
	}
	for i, item := range items {
		for _, step := range []string{"added", "done"} {
			events = append(events, fmt.Sprintf(`{"type":"response.output_item.%s","output_index":%d,"item":%s}`, step, i, item))
		}
	}
	return c.render(c.status), append(events, `{"type":"response.completed","response":`+c.render(c.status)+"}")
}

func (c *storedCall) spokenChat() (plain string, events []string) {
	c.charge(20*audioIn + 300*audioOut)
	const usage = `"usage":{"prompt_tokens":120,"completion_tokens":350,` +
		`"prompt_tokens_details":{"audio_tokens":20},"completion_tokens_details":{"audio_tokens":300}}}`
	message := fmt.Sprintf(`{"role":"assistant","audio":{"id":%q,"transcript":%q}}`, c.newID("audio"), c.text)
	return `{"choices":[{"message":` + message + `}],` + usage,
		[]string{`{"choices":[{"delta":` + message + `}]}`, `{"choices":[],` + usage, "[DONE]"}
}

func (c *storedCall) image() (plain string, events []string) {
	c.charge(200*imageIn + 4000*imageOut)
	const usage = `"usage":{"input_tokens":300,"output_tokens":4050,"total_tokens":4350,` +
		`"input_tokens_details":{"image_tokens":200},"output_tokens_details":{"image_tokens":4000}}}`
	return `{"data":[{"b64_json":"AAAA"}],` + usage, []string{`{"type":"image_generation.completed",` + usage}
}

func (c *storedCall) message() (plain string, events []string) {
	blocks := []string{fmt.Sprintf(`{"type":"text","text":%q}`, c.text)}
	usage, container := `"input_tokens":100,"output_tokens":50`, "null"
	if c.uses("fast", (fastFactor-1)*textCost) {
		usage += `,"speed":"fast"`
	}
	if c.uses("web_search", 3*webSearch) {
		usage += `,"server_tool_use":{"web_search_requests":3,"web_fetch_requests":1}`
	}
	if c.uses("code_execution", codeRun) {
		container = fmt.Sprintf(`{"id":%q}`, c.newID("container"))
		blocks = append(blocks, `{"type":"bash_code_execution_tool_result","content":{"content":[]}}`)
	}
	head := fmt.Sprintf(`{"id":%q,"type":"message","role":"assistant",`, c.newID("msg"))
	events = []string{`{"type":"message_start","message":` + head + `"content":[],"usage":{"input_tokens":100,"output_tokens":1}}}`}
	for i, block := range blocks {
		events = append(events, fmt.Sprintf(`{"type":"content_block_start","index":%d,"content_block":%s}`, i, block))
	}
	return head + `"container":` + container + `,"content":[` + strings.Join(blocks, ",") + `],"usage":{` + usage + "}}",
		append(events, `{"type":"message_delta","delta":{"container":`+container+`},"usage":{`+usage+"}}", `{"type":"message_stop"}`)
}

func (c *storedCall) interaction() (plain string, events []string) {
	id, usage := c.newID("v1"), `"total_output_tokens":50`
	if c.uses("audio", 300*audioOut) {
		usage = `"total_output_tokens":350,"output_tokens_by_modality":[{"tokens":300,"modality":"audio"}]`
	}
	if c.uses("google_search", 2*webSearch) {
		usage += `,"grounding_tool_count":[{"type":"google_search","count":2}]`
	}
	c.render = func(status string) string {
		head := fmt.Sprintf(`{"id":%q,"object":"interaction","status":%q`, id, status)
		if status == "in_progress" {
			return head + "}"
		}
		return fmt.Sprintf(`%s,"steps":[{"type":"model_output","content":[{"type":"text","text":%q}]}],`+
			`"usage":{"total_input_tokens":100,%s}}`, head, c.text, usage)
	}
	return c.render(c.status), []string{
		`{"event_type":"interaction.created","interaction":` + c.render("in_progress") + "}",
		`{"event_type":"interaction.completed","interaction":` + c.render("completed") + "}",
	}
}

func (c *storedCall) content() (plain string, events []string) {
	candidate := fmt.Sprintf(`{"candidates":[{"content":{"parts":[{"text":%q}]}`, c.text)
	usage := `"candidatesTokenCount":50`
	if c.uses("IMAGE", 1290*imageOut) {
		usage = `"candidatesTokenCount":1340,"candidatesTokensDetails":[{"modality":"IMAGE","tokenCount":1290}]`
	}
	if c.uses("googleSearch", 2*webSearch) {
		candidate += `,"groundingMetadata":{"webSearchQueries":["a","","b","a"]}`
	}
	end := `}],"usageMetadata":{"promptTokenCount":100,` + usage + "}}"
	plain = candidate + `,"finishReason":"STOP"` + end
	return plain, []string{candidate + end, plain}
}
