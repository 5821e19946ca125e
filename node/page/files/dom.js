// Makes elements, and brings the page up to date with them. Text is never parsed as markup.

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value || value === 0) element.setAttribute(name, value);
  }
  element.append(...children.flat(Infinity).filter(child => child || child === 0));
  return element;
}

export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);

export const svg = (tag, attributes = {}, ...children) => fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

// show gives an element other children. It touches only what differs, so focus, selection and typed text stay.
export function show(element, ...children) {
  updateChildren(element, h('div', {}, children));
}

function updateChildren(element, wanted) {
  const have = [...element.childNodes], want = [...wanted.childNodes];
  want.forEach((child, i) => i < have.length ? update(have[i], child) : element.append(child));
  have.slice(want.length).forEach(child => child.remove());
}

function update(node, wanted) {
  if (node.isEqualNode(wanted)) return;
  if (node.nodeType !== Node.ELEMENT_NODE || node.nodeName !== wanted.nodeName || node.id !== wanted.id) return node.replaceWith(wanted);
  node.getAttributeNames().filter(name => !wanted.hasAttribute(name)).forEach(name => node.removeAttribute(name));
  for (const {name, value} of wanted.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  updateChildren(node, wanted);
}
