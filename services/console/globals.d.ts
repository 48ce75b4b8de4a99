// The events of htmx, for static/console.js. Only the type check reads this file.

type HtmxEvent = CustomEvent<{ requestConfig: { elt: HTMLElement }; successful: boolean; xhr: XMLHttpRequest }>;

interface WindowEventMap {
  "htmx:beforeRequest": HtmxEvent;
  "htmx:beforeSwap": HtmxEvent;
  "htmx:afterRequest": HtmxEvent;
}
