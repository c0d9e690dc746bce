// The title and the breadcrumb that all pages of a secret share.

import type { ComponentChildren, VNode } from "preact";
import { crumbsOf } from "../kv/link";
import { folderOf } from "../kv/mount";
import { Page } from "../parts/page";
import type { Secret } from "./read";

interface LayoutProps {
  secret: Secret;
  command: string;
  intro?: ComponentChildren;
  actions?: ComponentChildren;
  children: ComponentChildren;
}

export function fullPath({ mount, path }: Secret): string {
  return mount.path + path;
}

export function Layout({ secret: { mount, path }, ...page }: LayoutProps): VNode {
  return <Page title={path.slice(folderOf(path).length)} trail={crumbsOf(mount, path)} {...page} />;
}
