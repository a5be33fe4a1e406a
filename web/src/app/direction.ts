// Takes directional overrides out of all text that is shown. Names also come inside the server's
// sentences, where no view can isolate them. Fields and requests keep the text as it is.
import { type ComponentChildren, options } from 'preact';
import { withoutOverrides } from '../text/direction.ts';

function cleaned(children: ComponentChildren): ComponentChildren {
  if (typeof children === 'string') return withoutOverrides(children);
  return Array.isArray(children) ? children.map(cleaned) : children;
}

export function guardTextDirection(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    if (vnode.props?.children) vnode.props.children = cleaned(vnode.props.children);
    next?.(vnode);
  };
}
