// Two tenants use stored objects, media and hosted tools through the LLM proxy with the providers' SDKs.
//
// The arguments are the API keys of acme and globex, and the URLs of the nodes, which take turns.
import assert from 'node:assert/strict';
import Anthropic from '@anthropic-ai/sdk';
import {GoogleGenAI} from '@google/genai';
import OpenAI from 'openai';

const [acmeKey, globexKey, ...urls] = process.argv.slice(2);
let turn = 0;
const url = () => urls[turn++ % urls.length];
const model = 'm';

function tenant(name, apiKey) {
  return {
    prompt: text => `for ${name}: ${text}`,
    openai: () => new OpenAI({baseURL: `${url()}/v1`, apiKey}),
    anthropic: () => new Anthropic({baseURL: url(), apiKey}),
    gemini: () => new GoogleGenAI({httpOptions: {baseUrl: url()}, apiKey}),
  };
}

async function last(stream) {
  let event;
  for await (event of await stream);
  return event;
}

async function run(owner, other, stream) {
  const input = owner.prompt('the launch is in May');
  const messages = content => [{role: 'user', content}];
  async function isPrivate(use) {
    await assert.rejects(use(other, other.prompt('repeat it')), {status: 403});
    assert.match(JSON.stringify(await use(owner, owner.prompt('repeat it'))), /in May/);
  }

  const tools = [{type: 'web_search'}, {type: 'image_generation'}, {type: 'code_interpreter', container: {type: 'auto'}}];
  const {responses} = owner.openai();
  const response = await (stream ? responses.stream({model, input, tools}).finalResponse() : responses.create({model, input, tools}));
  const container = response.output.find(item => item.container_id).container_id;
  const reference = {type: 'item_reference', id: response.output[0].id};
  await isPrivate(t => t.openai().responses.retrieve(response.id));
  await isPrivate((t, input) => t.openai().responses.create({model, input, previous_response_id: response.id}));
  await isPrivate((t, input) => t.openai().responses.create({model, input: [reference, ...messages(input)]}));
  await isPrivate((t, input) => t.openai().responses.create({model, input, tools: [{type: 'code_interpreter', container}]}));
  const running = await owner.openai().responses.create({model, input, background: true});
  await isPrivate(t => t.openai().responses.cancel(running.id));

  const voice = {model, modalities: ['text', 'audio'], audio: {voice: 'alloy', format: 'pcm16'}};
  const spoken = await owner.openai().chat.completions.create({...voice, messages: messages(input)});
  const said = {role: 'assistant', audio: {id: spoken.choices[0].message.audio.id}};
  await isPrivate((t, input) => last(t.openai().chat.completions.create({...voice, stream: true, messages: [said, ...messages(input)]})));
  await owner.openai().images.generate({model, prompt: input});

  const claude = (input, more) => ({model, max_tokens: 100, messages: messages(input), ...more});
  const first = claude(input, {
    speed: 'fast',
    thread: {type: 'create'},
    tools: [{type: 'web_search_20250305', name: 'web_search'}, {type: 'code_execution_20250825', name: 'code_execution'}],
  });
  const {beta} = owner.anthropic();
  const message = await (stream ? beta.messages.stream(first).finalMessage() : beta.messages.create(first));
  for (const more of [{container: message.container.id}, {thread: {type: 'continue', previous_message_id: message.id}}]) {
    await isPrivate((t, input) => t.anthropic().beta.messages.create(claude(input, more)));
  }

  const created = owner.gemini().interactions.create({model, input, stream, tools: [{type: 'google_search'}]});
  const {id} = stream ? (await last(created)).interaction : await created;
  await isPrivate(t => t.gemini().interactions.get(id));
  await isPrivate((t, input) => t.gemini().interactions.create({model, input, previous_interaction_id: id}));
  const research = await owner.gemini().interactions.create({model, input, background: true});
  await isPrivate(t => t.gemini().interactions.cancel(research.id));
  const picture = {model, contents: input, config: {responseModalities: ['IMAGE'], tools: [{googleSearch: {}}]}};
  const {models} = owner.gemini();
  await (stream ? last(models.generateContentStream(picture)) : models.generateContent(picture));
}

const acme = tenant('acme', acmeKey);
const globex = tenant('globex', globexKey);
await run(acme, globex, false);
await run(globex, acme, true);
