// Builds and updates elements. Every text becomes a text node, so a name can never be markup.

/** @typedef {Node | string | number | false | null | undefined | any[]} Content */

const HANDLERS = ['onclick', 'oninput', 'onsubmit'];
const SVG_TAGS = ['svg', 'path', 'rect', 'title'];

/**
 * @param {string} selector The tag and the classes, such as `div.card.log`.
 * @param {...(Content | object)} parts The children. An object with attributes and handlers may come first.
 */
export function make(selector, ...parts) {
  const [tag, ...classes] = selector.split('.').filter(Boolean);
  const element = SVG_TAGS.includes(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  if (classes.length) element.setAttribute('class', classes.join(' '));
  const attributes = parts[0]?.constructor === Object ? parts.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (!isAbsent(value)) element.setAttribute(name, value === true ? '' : value);
  }
  // An absent child leaves an empty text, so that the others keep their positions when it appears.
  for (const part of parts.flat(Infinity)) element.append(isAbsent(part) ? '' : part);
  return element;
}

const isAbsent = value => value == null || value === false;

/**
 * Gives an element new content. A child stays if its position, tag and `data-key` are the same, and so keeps the focus,
 * the selection, the scroll position and what was typed.
 * @param {Element} element
 * @param {Content} content
 */
export function update(element, content) {
  updateChildren(element, make('div', content));
}

function updateChildren(element, model) {
  const present = [...element.childNodes];
  const wanted = [...model.childNodes];
  wanted.forEach((node, index) => present[index] ? updateNode(present[index], node) : element.append(node));
  for (const node of present.slice(wanted.length)) node.remove();
}

const key = node => node.getAttribute?.('data-key');

function updateNode(node, model) {
  if (node.nodeName !== model.nodeName || key(node) !== key(model)) {
    node.replaceWith(model);
  } else if (node instanceof Text) {
    if (node.data !== model.data) node.data = model.data;
  } else {
    for (const name of node.getAttributeNames()) if (!model.hasAttribute(name)) node.removeAttribute(name);
    for (const name of model.getAttributeNames()) {
      const value = model.getAttribute(name);
      if (node.getAttribute(name) !== value) node.setAttribute(name, value);
    }
    for (const name of HANDLERS) node[name] = model[name];
    updateChildren(node, model);
  }
}
