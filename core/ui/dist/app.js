// Generated from core/ui/web. Contains Preact (MIT License, Copyright (c) 2015-present Jason Miller).

// node_modules/preact/dist/preact.mjs
var n;
var t;
var r;
var i;
var f;
var u;
var o;
var e;
var l;
var c;
var a;
var s;
var h = /* @__PURE__ */ Symbol.for("pv");
var p = {};
var y = [];
var v = /^m(i|n|o|s|text|space)$/;
var w = Array.isArray;
var d = y.slice;
var _ = Object.assign;
function g(n2) {
  n2 && n2.parentNode && n2.remove();
}
function m(r3, i3, f4, u3, o4) {
  var e3 = { type: r3, props: i3, key: f4, ref: u3, __k: null, __: null, __b: 0, __e: null, __c: null, constructor: h, __v: o4 || ++t, __i: -1, __u: 0 };
  return !o4 && n.vnode && n.vnode(e3), e3;
}
function $(n2) {
  return n2.children;
}
function x(n2, t3) {
  this.props = n2, this.context = t3, this.__g = 0;
}
function S(n2, t3) {
  if (null != t3) {
    for (var r3; t3 < n2.__k.length; t3++) if ((r3 = n2.__k[t3]) && r3.__e) return r3.__e;
    if ("function" != typeof n2.type || n2.props.__P) return null;
  }
  return n2.__ && S(n2.__, n2.__i + 1);
}
function C(t3) {
  (8 & t3.__g || (t3.__g |= 8, i.push(t3), u++)) && f == n.debounceRendering || ((f = n.debounceRendering) || queueMicrotask)(j);
}
function j() {
  try {
    for (var t3, r3, e3, l3, c3, a4, s3, p3 = 1; i.length; ) if (n.__k && n.__k(), i.length > p3 && i.sort(o), t3 = i.shift(), p3 = i.length, t3 && 8 & t3.__g && (c3 = t3.__P) && (l3 = (r3 = t3.__v).__e, a4 = [], s3 = [], (e3 = _({ constructor: h }, r3)).__v = r3.__v + 1, n.vnode && n.vnode(e3), N(c3, e3, r3, t3.__n, c3.namespaceURI, 32 & r3.__u ? [l3] : null, a4, l3 || S(r3), 32 & r3.__u, s3), e3.__v = r3.__v, e3.__.__k[e3.__i] = e3, B(a4, e3, s3), r3.__ = r3.__e = null, e3.__e != l3)) for (; (e3 = e3.__) && e3.__c && !e3.props.__P; ) e3.__e = null, e3.__k.some(function(n2) {
      return n2 && (e3.__e = n2.__e);
    });
  } finally {
    (u = i.length) && (f || queueMicrotask)(j);
  }
}
function L(n2, t3, r3, i3, f4, u3, o4, e3, l3, c3, a4) {
  var s3, h3, v3, d3, _3, g3, k2, b2 = i3.__k || y;
  for (w(t3) || (t3 = [t3]), l3 = H(r3, t3, b2, l3, g3 = t3.length), s3 = 0; s3 < g3; s3++) null != (v3 = r3.__k[s3]) && (h3 = ~v3.__i && b2[v3.__i] || p, v3.__i = s3, k2 = N(n2, v3, h3, f4, u3, o4, e3, l3, c3, a4), d3 = v3.__e, (h3.ref != v3.ref || 8 & h3.__u) && (h3.ref && E(h3.ref, null, v3, h3), v3.ref && a4.push(v3.ref, v3.__c || d3, v3)), _3 = _3 || d3, !(4 & v3.__u) || v3.__v && l3 && l3 == h3.__e && "function" == typeof v3.type ? "function" == typeof v3.type && void 0 !== k2 ? l3 = k2 : d3 && (l3 = d3.nextSibling) : l3 = I(v3, l3, n2, !h3.__v), h3.__ && (h3.__ = h3.__e = null), v3.__u &= -21);
  return r3.__e = _3, l3;
}
function H(n2, t3, r3, i3, f4) {
  var u3, o4, e3, l3, c3, a4, s3, p3, y3, v3 = r3.length, d3 = v3, _3 = 0, g3 = 0, k2 = n2.__k = Array(f4);
  for (u3 = 0; u3 < f4; u3++) null != (o4 = t3[u3]) && "boolean" != typeof o4 && "function" != typeof o4 ? ("object" != typeof o4 || o4.constructor === String ? o4 = k2[u3] = m(null, o4) : w(o4) ? o4 = k2[u3] = m($, { children: o4 }) : o4.constructor === h && o4.__b ? o4 = k2[u3] = m(o4.type, o4.props, o4.key, o4.ref, o4.__v) : k2[u3] = o4, l3 = u3 + _3, o4.__ = n2, o4.__b = n2.__b + 1, e3 = null, ~(c3 = o4.__i = A(o4, r3, l3, d3)) && (d3--, (e3 = r3[c3]) && (e3.__u |= 2)), e3 && e3.__v ? (o4.__u |= 16, c3 == l3 - 1 ? _3-- : c3 == l3 + 1 ? _3++ : c3 != l3 && (c3 > l3 ? _3-- : _3++, g3 = 1)) : (~c3 || (f4 > v3 ? _3-- : f4 < v3 && _3++), "function" != typeof o4.type && (o4.__u |= 4))) : k2[u3] = null;
  if (g3) {
    for (a4 = [], s3 = [], u3 = 0; u3 < f4; u3++) if ((o4 = k2[u3]) && 16 & o4.__u) {
      for (_3 = 0, p3 = a4.length; _3 < p3; ) a4[y3 = _3 + p3 >> 1] < o4.__i ? _3 = y3 + 1 : p3 = y3;
      a4[_3] = o4.__i, s3[u3] = _3 + 1;
    }
    for (_3 = a4.length; u3--; ) s3[u3] && (s3[u3] == _3 ? _3-- : k2[u3].__u |= 4);
  }
  if (d3) for (u3 = 0; u3 < v3; u3++) !(e3 = r3[u3]) || 2 & e3.__u || (e3.__e == i3 && (i3 = S(e3)), F(e3, e3));
  return i3;
}
function I(n2, t3, r3, i3) {
  var f4, u3, o4, e3, l3;
  if ("function" == typeof n2.type) {
    if (n2.props.__P) return t3;
    if (f4 = n2.__k) for (u3 = 0; u3 < f4.length; u3++) (o4 = f4[u3]) && (o4.__ = n2, t3 = I(o4, t3, r3, false));
    return t3;
  }
  for (t3 && !t3.parentNode && (t3 = S(n2)) && !t3.parentNode && (t3 = null), e3 = n2.__e, l3 = t3; l3 && 8 == l3.nodeType; ) l3 = l3.nextSibling;
  for (e3 != l3 && (!i3 && r3.moveBefore && e3.parentNode ? r3.moveBefore(e3, t3) : r3.insertBefore(e3, t3 || null)), t3 = e3; (t3 = t3 && t3.nextSibling) && 8 == t3.nodeType && !t3.data.startsWith("$s"); ) ;
  return t3;
}
function A(n2, t3, r3, i3) {
  var f4, u3 = n2.key, o4 = n2.type, e3 = t3[r3], l3 = e3 && !(2 & e3.__u);
  if (null === e3 && null == u3 || l3 && u3 == e3.key && o4 == e3.type) return r3;
  if (i3 > (l3 ? 1 : 0)) {
    for (f4 = r3 - 1; f4 >= 0; f4--) if ((e3 = t3[f4]) && !(2 & e3.__u) && u3 == e3.key && o4 == e3.type) return f4;
    for (f4 = r3 + 1; f4 < t3.length; f4++) if ((e3 = t3[f4]) && !(2 & e3.__u) && u3 == e3.key && o4 == e3.type) return f4;
  }
  return -1;
}
function O(n2, t3, r3) {
  null == r3 && (r3 = ""), "-" == t3[0] ? n2.setProperty(t3, r3) : n2[t3] = r3;
}
function P(n2, t3, r3, i3, f4) {
  var u3, o4;
  if ("style" == t3) if ("string" == typeof r3) n2.style.cssText = r3;
  else {
    if ("string" == typeof i3 && (n2.style.cssText = i3 = ""), i3) for (t3 in i3) r3 && t3 in r3 || O(n2.style, t3);
    if (r3) for (t3 in r3) i3 && r3[t3] === i3[t3] || O(n2.style, t3, r3[t3]);
  }
  else if ("o" == t3[0] && "n" == t3[1]) "function" != typeof r3 && (r3 = null), (n2.__e || (n2.__e = {}))[t3] = r3, r3 && "function" == typeof i3 || (o4 = a[t3] || (a[t3] = T(t3)), (n2.__a || (n2.__a = {}))[t3] = c, u3 = t3 != (t3 = t3.replace(l, "$1")), (t3 = t3.slice(2))[0] < "a" && (t3 = t3.toLowerCase()), r3 ? n2.addEventListener(t3, o4, u3) : n2.removeEventListener(t3, o4, u3));
  else {
    if ("http://www.w3.org/2000/svg" == f4) t3 = t3.replace(/xlink(H|:h)/, "h").replace(/sName$/, "s");
    else if ("width" != t3 && "height" != t3 && "href" != t3 && "list" != t3 && "form" != t3 && "tabIndex" != t3 && "download" != t3 && "rowSpan" != t3 && "colSpan" != t3 && "role" != t3 && "popover" != t3 && t3 in n2) try {
      return void (n2[t3] = null == r3 ? "" : r3);
    } catch (n3) {
    }
    if ("function" == typeof r3) return;
    null == r3 || false === r3 && "-" != t3[4] ? n2.removeAttribute(t3) : n2.setAttribute(t3, "popover" == t3 && 1 == r3 ? "" : r3);
  }
}
function T(t3) {
  return function(r3) {
    var i3 = this.__e;
    if (i3) {
      if (i3 = i3[t3], null == r3[e]) r3[e] = c++;
      else if (r3[e] < this.__a[t3]) return;
      return i3(n.event ? n.event(r3) : r3);
    }
  };
}
function N(t3, r3, i3, f4, u3, o4, e3, l3, c3, a4) {
  var s3, p3, v3, w2, d3, k2, b2, m3, M, C3, j3, H2, I2, q, A3, O3, P3, T3, N2 = r3.type;
  if (r3.constructor !== h) return null;
  128 & i3.__u && (c3 = 32 & i3.__u, s3 = i3.__c.__z) && (r3.__u |= c3, p3 = o4 = [], 8 == s3.nodeType ? l3 = V(s3, o4) : o4.push(s3), l3 = o4[0] || l3), (s3 = n.__b) && s3(r3);
  n: if ("function" == typeof N2) {
    v3 = e3.length;
    try {
      if (m3 = r3.props, M = (s3 = N2.prototype) && s3.render, C3 = (s3 = N2.contextType) && f4[s3.__c], j3 = s3 ? C3 ? C3.props.value : s3.__ : f4, (w2 = i3.__c) ? (r3.__c = w2, 2 & w2.__g && (w2.__g |= 1)) : (M ? r3.__c = w2 = new N2(m3, j3) : (r3.__c = w2 = new x(m3, j3), w2.constructor = N2, w2.render = G), C3 && C3.sub(w2), w2.state || (w2.state = {}), w2.__n = f4, w2.__g |= 8, w2.__h = [], w2.__k = []), M && (w2.__s || (w2.__s = w2.state), N2.getDerivedStateFromProps && (w2.__s == w2.state && (w2.__s = _({}, w2.__s)), _(w2.__s, N2.getDerivedStateFromProps(m3, w2.__s)))), d3 = w2.props, k2 = w2.state, w2.__v = r3, i3.__c) {
        if (m3 !== d3 && M && !N2.getDerivedStateFromProps && w2.componentWillReceiveProps && w2.componentWillReceiveProps(m3, j3), r3.__v == i3.__v && !(8 & w2.__g) || !(4 & w2.__g) && w2.shouldComponentUpdate && false === w2.shouldComponentUpdate(m3, w2.__s, j3)) {
          r3.__v != i3.__v && (w2.props = m3, w2.state = w2.__s, w2.__g &= -9), r3.__e = i3.__e, r3.__k = i3.__k, r3.__k.some(function(n2) {
            n2 && (n2.__ = r3);
          }), y.push.apply(w2.__h, w2.__k), w2.__k = [], w2.__h.length && e3.push(w2), l3 = S(i3);
          break n;
        }
        w2.componentWillUpdate && w2.componentWillUpdate(m3, w2.__s, j3), M && w2.componentDidUpdate && w2.__h.push(function() {
          w2.componentDidUpdate(d3, k2, b2);
        });
      } else M && !N2.getDerivedStateFromProps && w2.componentWillMount && w2.componentWillMount(), M && w2.componentDidMount && w2.__h.push(w2.componentDidMount);
      w2.context = j3, w2.props = m3, w2.__P = t3, w2.__g &= -5, H2 = n.__r, I2 = M ? 1 : 25;
      do {
        w2.__g &= -9, H2 && H2(r3), s3 = w2.render(w2.props, w2.state = w2.__s, w2.context);
      } while (8 & w2.__g && --I2);
      M && (y.push.apply(w2.__h, w2.__k), w2.__k = []), w2.state = w2.__s, w2.getChildContext && (f4 = _({}, f4, w2.getChildContext())), M && i3.__c && w2.getSnapshotBeforeUpdate && (b2 = w2.getSnapshotBeforeUpdate(d3, k2)), q = s3 && s3.type === $ && null == s3.key ? s3.props.children : s3, m3.__P && (s3 = l3, u3 = (t3 = m3.__P).namespaceURI, c3 = o4 = null, i3.props && i3.props.__P != t3 && (i3.__k.some(function(n2) {
        n2 && F(n2, n2);
      }), i3.__k = null), l3 = i3.__k && S(i3, 0)), l3 = L(t3, q, r3, i3, f4, u3, o4, e3, l3, c3, a4), m3.__P && (r3.__e = null, l3 = s3), r3.__u &= -161, p3 && p3.some(g), w2.__h.length && e3.push(w2), 1 & w2.__g && (w2.__g &= -4);
    } catch (t4) {
      if (e3.length = v3, r3.__v = null, c3 || o4) if (t4 && t4.then) {
        if (r3.__u |= 128 | c3, o4) {
          for (~(P3 = o4.indexOf(l3 || void 0)) || (P3 = o4.length); (T3 = o4[P3 - 1]) && 8 == T3.nodeType; ) P3--;
          for (; P3 < o4.length; P3++) if (T3 = o4[P3]) if (o4[P3] = null, A3) {
            if (T3 == O3) break;
          } else {
            if (8 != T3.nodeType) break;
            T3.data.startsWith("$s") && (O3 = V(A3 = T3));
          }
        }
        if (!A3) {
          for (; l3 && 8 == l3.nodeType && l3.nextSibling; ) l3 = l3.nextSibling;
          A3 = l3;
        }
        (s3 = V(A3 = r3.__c.__z || (r3.__c.__z = A3))) ? (r3.__e = A3, l3 = s3) : r3.__e = l3, l3 = l3 && l3.nextSibling;
      } else o4 && o4.some(g);
      else r3.__e = i3.__e;
      r3.__k || (r3.__k = i3.__k || []), r3.__k.some(function(n2) {
        n2 && (n2.__ = r3);
      }), t4 && t4.then || z(r3), (s3 = i3.__c) && s3.__v != r3 && ((r3.__c = s3).__v = r3), n.__e(t4, r3, i3);
    }
  } else l3 = r3.__e = D(i3.__e, r3, i3, f4, u3, o4, e3, c3, a4, t3);
  return (s3 = n.diffed) && s3(r3), l3;
}
function V(n2, t3) {
  if (n2 && 8 == n2.nodeType && n2.data.startsWith("$s")) for (var r3 = 1; n2 = n2.nextSibling; ) {
    if (8 == n2.nodeType) {
      if (n2.data.startsWith("$s")) r3++;
      else if (n2.data.startsWith("/$s") && !--r3) return n2;
    }
    t3 && t3.push(n2);
  }
}
function z(n2) {
  n2 && (n2.__c && (n2.__c.__g |= 4), n2.__k && n2.__k.some(z));
}
function B(t3, r3, i3) {
  for (var f4 = 0; f4 < i3.length; ) E(i3[f4++], i3[f4++], i3[f4++]);
  n.__c && n.__c(r3, t3), t3.some(function(r4) {
    try {
      t3 = r4.__h, r4.__h = [], t3.some(function(n2) {
        n2.call(r4);
      });
    } catch (t4) {
      n.__e(t4, r4.__v);
    }
  });
}
function D(t3, r3, i3, f4, u3, o4, e3, l3, c3, a4) {
  var s3, h3, y3, w2, _3, k2, b2, m3, M = i3.props || p, $2 = r3.props, x3 = r3.type;
  if ("svg" == x3 ? u3 = "http://www.w3.org/2000/svg" : "math" == x3 ? u3 = "http://www.w3.org/1998/Math/MathML" : u3 || (u3 = "http://www.w3.org/1999/xhtml"), o4) {
    for (s3 = 0; s3 < o4.length; s3++) if ((_3 = o4[s3]) && (x3 ? _3.localName == x3 : 3 == _3.nodeType)) {
      t3 = _3, o4[s3] = null;
      break;
    }
  }
  if (!t3) {
    if (m3 = a4.ownerDocument || document, !x3) return m3.createTextNode($2);
    t3 = m3.createElementNS(u3, x3, $2.is ? $2 : a4), l3 && (n.__m && n.__m(r3, o4), l3 = false), o4 = null;
  }
  if (x3) {
    if (a4 = "template" == x3 && t3.content || t3, o4 = "textarea" == x3 && null != $2.defaultValue ? null : o4 && d.call(a4.childNodes), !l3 && o4) for (M = {}, s3 = 0; s3 < t3.attributes.length; s3++) M[(_3 = t3.attributes[s3]).name] = _3.value;
    for (s3 in M) _3 = M[s3], "dangerouslySetInnerHTML" == s3 ? y3 = _3 : "children" == s3 || s3 in $2 || "value" == s3 && "defaultValue" in $2 || "checked" == s3 && "defaultChecked" in $2 || P(t3, s3, null, _3, u3);
    for (s3 in $2) _3 = $2[s3], "children" == s3 ? w2 = _3 : "dangerouslySetInnerHTML" == s3 ? h3 = _3 : "value" == s3 ? k2 = _3 : "checked" == s3 ? b2 = _3 : l3 && "function" != typeof _3 || M[s3] === _3 || P(t3, s3, _3, M[s3], u3);
    h3 ? (l3 || y3 && (h3.__html == y3.__html || h3.__html == t3.innerHTML) || (t3.innerHTML = h3.__html), r3.__k = []) : (y3 && (t3.textContent = ""), ("foreignObject" == x3 || "http://www.w3.org/1998/Math/MathML" == u3 && v.test(x3)) && (u3 = "http://www.w3.org/1999/xhtml"), L(a4, w2, r3, i3, f4, u3, o4, e3, o4 ? o4[0] : i3.__k && S(i3, 0), l3, c3), o4 && o4.some(g)), l3 && "textarea" != x3 || (s3 = "value", "progress" == x3 && null == k2 ? t3.removeAttribute(s3) : null == k2 || k2 === t3[s3] && ("progress" != x3 || k2) || P(t3, s3, k2, M[s3], u3), s3 = "checked", null != b2 && b2 != t3[s3] && P(t3, s3, b2, M[s3], u3));
  } else M === $2 || l3 && t3.data == $2 || (t3.data = $2);
  return t3;
}
function E(t3, r3, i3, f4) {
  try {
    "function" == typeof t3 ? r3 ? r3.__x = t3(r3) || 1 : f4 && (f4 = f4.__c || f4.__e) && (r3 = f4.__x) && (f4.__x = null, "function" == typeof r3 ? r3() : t3(null)) : t3.current = r3;
  } catch (t4) {
    n.__e(t4, i3);
  }
}
function F(t3, r3, i3) {
  var f4, u3, o4, e3;
  if (n.unmount && n.unmount(t3), !(f4 = t3.ref) || f4.current && f4.current != t3.__e || E(f4, null, r3, t3), f4 = t3.__c) {
    if (f4.componentWillUnmount) try {
      f4.componentWillUnmount();
    } catch (t4) {
      n.__e(t4, r3);
    }
    f4.__P = f4.__n = null;
  }
  if (f4 = t3.__k) for (e3 = 0; e3 < f4.length; e3++) f4[e3] && F(f4[e3], r3, "function" != typeof t3.type || i3 && !t3.props.__P);
  i3 || ((f4 = t3.__c) && (f4 = f4.__z) && (u3 = V(f4, o4 = [])) && (f4 == t3.__e && o4.some(g), g(u3), g(f4)), g(t3.__e)), t3.__e = t3.__c = t3.__ = null;
}
function G(n2, t3, r3) {
  return this.constructor(n2, r3);
}
function J(t3, r3) {
  var i3, f4, u3, o4;
  n.__ && n.__(t3, r3), 9 == r3.nodeType && (r3 = r3.documentElement), f4 = (i3 = t3 && 32 & t3.__u) ? null : r3.__k, r3.__k = m($, { children: [t3] }), u3 = [], o4 = [], N(r3, r3.__k, f4 || p, p, r3.namespaceURI, f4 ? null : r3.firstChild ? d.call(r3.childNodes) : null, u3, f4 ? f4.__e : r3.firstChild, i3, o4), B(u3, r3.__k, o4), r3.__k.props.children = null;
}
function Q(n2) {
  function t3(n3) {
    var r3, i3;
    return this.getChildContext || (r3 = /* @__PURE__ */ new Set(), (i3 = {})[t3.__c] = this, this.getChildContext = function() {
      return i3;
    }, this.shouldComponentUpdate = function(n4) {
      this.props.value != n4.value && r3.forEach(function(n5) {
        n5.__g |= 4, C(n5);
      });
    }, this.sub = function(n4) {
      r3.add(n4);
      var t4 = n4.componentWillUnmount;
      n4.componentWillUnmount = function() {
        r3.delete(n4), t4 && t4.call(n4);
      };
    }), n3.children;
  }
  return t3.__c = "__cC" + s++, t3.__ = n2, t3.Provider = (t3.Consumer = function(n3, t4) {
    return n3.children(t4);
  }).contextType = t3, t3;
}
function R(n2) {
  return n2.children;
}
function U(n2, t3) {
  return m(R, { __P: t3, children: n2 });
}
n = { __e: function(n2, t3, r3, i3) {
  for (var f4, o4, e3; t3 = t3.__; ) if ((f4 = t3.__c) && (t3 = f4.__v) && !(1 & f4.__g)) {
    f4.__g |= 4;
    try {
      if ((e3 = (o4 = f4.constructor) && o4.getDerivedStateFromError) && f4.setState(o4.getDerivedStateFromError(n2)), f4.componentDidCatch && (f4.componentDidCatch(n2, i3 || {}), e3 = 1), e3 && 8 & f4.__g) return void (f4.__g |= 2);
    } catch (t4) {
      n2 = t4;
    }
  }
  throw u = 0, n2;
} }, t = 0, r = function(n2) {
  return null != n2 && n2.constructor === h;
}, x.prototype.setState = function(n2, t3) {
  var r3 = this.__s;
  r3 && r3 != this.state || (r3 = this.__s = _({}, this.state)), "function" == typeof n2 && (n2 = n2(_({}, r3), this.props)), n2 && (_(r3, n2), this.__v && (t3 && this.__k.push(t3), C(this)));
}, x.prototype.forceUpdate = function(n2) {
  this.__v && (this.__g |= 4, n2 && this.__h.push(n2), C(this));
}, x.prototype.render = $, i = [], u = 0, o = function(n2, t3) {
  return n2.__v.__b - t3.__v.__b;
}, e = /* @__PURE__ */ Symbol(), l = /(PointerCapture)$|Capture$/i, c = 0, a = {}, s = 0;

// node_modules/preact/hooks/dist/hooks.mjs
var t2;
var r2;
var u2;
var o2 = Object.is;
var i2 = 0;
var f2 = [];
var c2 = [];
var e2 = n;
var a2 = e2.__r;
var v2 = e2.diffed;
var l2 = e2.__c;
var h2 = e2.unmount;
function m2(n2) {
  var u3 = t2++;
  e2.__h && e2.__h(r2, u3, i2 || n2), i2 = 0;
  var o4 = r2.__H || (r2.__H = { __: [], __h: [] });
  return o4.__[u3] || (o4.__[u3] = {});
}
function s2(n2) {
  return i2 = 1, p2(D2, n2);
}
function p2(n2, t3, u3) {
  var i3, f4 = m2(2);
  return f4.t = n2, f4.__c || (f4.__ = [u3 ? u3(t3) : D2(void 0, t3), function(n3) {
    var t4 = (f4.__N || f4.__)[0], r3 = f4.t(t4, n3);
    o2(t4, r3) || (f4.__N = [r3, f4.__[1]], f4.__c.setState({}));
  }], f4.__c = r2, r2.__f || (r2.__f = true, r2.shouldComponentUpdate = (i3 = r2.shouldComponentUpdate, function(n3, t4, r3) {
    var u4 = this.__H;
    if (!u4) return true;
    var f5 = false, c3 = this.props != n3;
    if (u4.__.some(function(n4) {
      n4.__N && (f5 = true, o2(n4.__[0], n4.__N[0]) || (c3 = true));
    }), i3) {
      var e3 = i3.call(this, n3, t4, r3);
      return f5 ? e3 || c3 : e3;
    }
    return !f5 || c3;
  }))), f4.__;
}
function y2(n2, t3) {
  var u3 = m2(3);
  !e2.__s && C2(u3.__H, t3) && (u3.__P = true, u3.__ = n2, u3.u = t3, r2.__H.__h.push(u3));
}
function d2(n2, t3) {
  var u3 = m2(4);
  !e2.__s && C2(u3.__H, t3) && (u3.__P = false, u3.__ = n2, u3.u = t3, r2.__h.push(u3));
}
function _2(n2) {
  return i2 = 5, A2(function() {
    return { current: n2 };
  }, []);
}
function A2(n2, t3) {
  var r3 = m2(7);
  return C2(r3.__H, t3) && (r3.__ = n2(), r3.__H = t3), r3.__;
}
function T2(n2) {
  var t3 = r2.context[n2.__c], u3 = m2(9);
  return u3.c = n2, t3 ? (null == u3.__ && (u3.__ = true, t3.sub(r2)), t3.props.value) : n2.__;
}
function b(n2) {
  var t3 = m2(10), u3 = s2();
  return t3.__ = n2, r2.componentDidCatch || (r2.componentDidCatch = function(n3, r3) {
    t3.__ && t3.__(n3, r3), u3[1](n3);
  }), [u3[0], function() {
    return u3[1]();
  }];
}
function j2() {
  for (var n2 = m2(11), t3 = r2.__v; !n2.__; ) {
    var u3 = t3.__c || t3, o4 = u3.__m || !t3.__ && (u3.__m = ["P0", 0]);
    o4 && (n2.__ = o4[0] + "-" + o4[1]++), t3 = t3.__;
  }
  return n2.__;
}
function x2(n2) {
  for (var t3, r3 = [], u3 = function() {
    try {
      z2(t3);
    } catch (u4) {
      n2 ? e2.__e(u4, { __: (t3 = t3.__P) && t3.__v }) : (t3.__c = function() {
        throw u4;
      }, r3.push(t3));
    }
  }; t3 = c2.shift(); ) u3();
  c2 = r3;
}
function O2() {
  var n2;
  do {
    for (x2(1); n2 = f2.shift(); ) {
      var t3 = n2.__H;
      if (n2.__P && t3) try {
        t3.__h.some(z2), t3.__h.some(B2), t3.__h = [];
      } catch (r3) {
        t3.__h = [], e2.__e(r3, n2.__v);
      }
    }
  } while (c2.length);
}
e2.__k = x2, e2.__r = function(n2) {
  a2 && a2(n2);
  var u3 = n2.__c, o4 = u3.__H;
  o4 && (r2 == u3 ? u3.__h = [] : (o4.__h.some(z2), o4.__h.some(B2)), o4.__h = [], o4.__.some(function(n3) {
    n3.__N && (n3.__ = n3.__N), n3.u = n3.__N = void 0;
  })), r2 = u3, t2 = 0;
}, e2.diffed = function(n2) {
  v2 && v2(n2);
  var t3 = n2.__c;
  t3 && t3.__H && (t3.__H.__h.length && k(f2.push(t3)), t3.__H.__.some(function(n3) {
    n3.u && (n3.__H = n3.u);
  })), r2 = null;
}, e2.__c = function(n2, t3) {
  t3.some(function(n3) {
    try {
      n3.__h.some(z2), n3.__h = n3.__h.filter(function(n4) {
        return !n4.__ || B2(n4);
      });
    } catch (t4) {
      n3.__h = [function() {
        throw t4;
      }];
    }
  }), l2 && l2(n2, t3);
}, e2.unmount = function(n2) {
  h2 && h2(n2);
  var t3, r3, u3 = n2.__c;
  u3 && u3.__H && (u3.__H.__.some(function(u4) {
    try {
      if (u4.__P && u4.__c) {
        if (void 0 === r3) {
          for (r3 = n2.__; r3 && (!r3.__c || !r3.__c.__P); ) r3 = r3.__;
          r3 = r3 && r3.__c;
        }
        u4.__P = r3, k(c2.push(u4));
      } else z2(u4);
    } catch (n3) {
      t3 = n3;
    }
  }), u3.__H = void 0, t3 && e2.__e(t3, u3.__v));
};
var P2 = "function" == typeof requestAnimationFrame;
function g2(n2) {
  var t3 = function() {
    clearTimeout(r3), P2 && cancelAnimationFrame(u3), setTimeout(n2);
  }, r3 = setTimeout(t3, 35), u3 = P2 && requestAnimationFrame(t3);
}
function k(n2) {
  1 != n2 && u2 == e2.requestAnimationFrame || ((u2 = e2.requestAnimationFrame) || g2)(O2);
}
function z2(n2) {
  var t3 = n2.__c;
  "function" == typeof t3 && (n2.__c = void 0, t3());
}
function B2(n2) {
  n2.__c = n2.__();
}
function C2(n2, t3) {
  return !n2 || n2.length != t3.length || t3.some(function(t4, r3) {
    return !o2(t4, n2[r3]);
  });
}
function D2(n2, t3) {
  return "function" == typeof t3 ? t3(n2) : t3;
}

// ../base/codes/src/legacy.json
var legacy_default = [
  ["ignored_parameters", "^Endpoint ignored these unrecognized parameters: ["],
  ["mount_upgrading", "^Upgrading mount"],
  ["seal_failing", "^the seal does not work"],
  ["unused_key_parameter", "^key_name "],
  ["unused_key_parameter", "^key_ref "],
  ["internal_error", "^internal error"],
  ["namespace_not_found", "^namespace not found$"],
  ["mount_not_found", "^no handler for route"],
  ["mount_not_visible", "^preflight"],
  ["invalid_policy", "^failed to parse policy: "],
  ["unauthenticated", "^permission denied$"],
  ["invalid_token", "* invalid token"],
  ["denied_by_policy", "* permission denied$"],
  ["unsupported_path", "unsupported path"],
  ["invalid_json", "failed to decode JSON input"],
  ["cas_required", "check-and-set parameter required"],
  ["cas_mismatch", "check-and-set parameter did not match"],
  ["cas_mismatch", "check-and-set parameter does not match"],
  ["cas_mismatch", "^check-and-set parameter set to -1"],
  ["wrong_mfa_code", "failed to validate TOTP"],
  ["wrong_mfa_code", "code already used"],
  ["batch_token_not_revocable", "batch tokens cannot be revoked"],
  ["revocation_continues", "continues in the background"],
  ["wrong_unseal_keys", "failed to decrypt keys"],
  ["dr_secondary", "path disabled in replication DR secondary mode"],
  ["other_cluster", "^this address belongs to another cluster$"],
  ["stale_challenge", "^the challenge is no longer valid; request a new one$"],
  ["extensions_not_allowed", "extensions ["],
  ["mfa_required", "sys/mfa/validate"],
  ["zero_path_length", "path length is zero"],
  ["encryption_key_not_found", "encryption key not found"],
  ["unknown_key_type", "unknown key type"],
  ["key_version_too_old", "(too old)"],
  ["context_required", "missing 'context'"],
  ["ttl_capped", "TTL value is capped"],
  ["sealed", "Vault is sealed$"]
];

// web/lib/codes.ts
function isMatch(pattern, text2) {
  const words = pattern.replace(/^\^|\$$/g, "");
  if (pattern.startsWith("^")) return pattern.endsWith("$") ? text2 === words : text2.startsWith(words);
  return pattern.endsWith("$") ? text2.endsWith(words) : text2.includes(words);
}
function codeOf(sent, text2) {
  return sent ?? legacy_default.find(([, pattern = ""]) => isMatch(pattern, text2.trimEnd()))?.[0] ?? "other";
}

// web/lib/json.ts
var browserKeepsDigits = typeof JSON.rawJSON === "function";
function keepDigits(_key, value, context) {
  const source = context?.source;
  return typeof value === "number" && source !== void 0 && source !== String(value) ? JSON.rawJSON(source) : value;
}
function parseJson(text2) {
  return JSON.parse(text2, keepDigits);
}
function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !JSON.isRawJSON(value);
}
function toNumber(value) {
  if (JSON.isRawJSON(value)) return Number(value.rawJSON);
  return typeof value === "number" ? value : Number.NaN;
}
function toText(value) {
  return typeof value === "string" ? value : JSON.stringify(value, null, 2);
}
function typeOf(value) {
  if (value === null) return "null";
  if (JSON.isRawJSON(value)) return "number";
  if (Array.isArray(value)) return "array";
  return typeof value;
}

// web/lib/store.ts
var Store = class {
  #watchers = /* @__PURE__ */ new Set();
  #value;
  constructor(value) {
    this.#value = value;
  }
  get value() {
    return this.#value;
  }
  set(value) {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    for (const watcher of [...this.#watchers]) watcher();
  }
  /** Calls `watcher` after each change, until the returned function is called. */
  watch(watcher) {
    this.#watchers.add(watcher);
    return () => void this.#watchers.delete(watcher);
  }
};
function useStore(store) {
  const [, setSeen] = s2({});
  const rendered = store.value;
  d2(() => {
    if (!Object.is(rendered, store.value)) setSeen({});
    return store.watch(() => setSeen({}));
  }, [store, rendered]);
  return rendered;
}

// web/lib/router.ts
function decode(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
function parse(hash) {
  const [target = "", ...search] = hash.replace(/^#\/?/, "").split("?");
  const [section = "", ...parts] = target.split("/");
  const query = new URLSearchParams(search.join("?"));
  const namespace2 = (query.get("ns") ?? "").replace(/^\/+|\/+$/g, "");
  return { section, path: parts.map(decode).join("/"), query, namespace: namespace2 };
}
var route = new Store(parse(location.hash));
var useRoute = () => useStore(route);
function encodePath(path) {
  return path.toWellFormed().split("/").map(encodeURIComponent).join("/");
}
function encodeQuery(query) {
  const given = Object.entries(query).filter(([, value]) => value !== void 0 && value !== "");
  const text2 = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return text2 && `?${text2}`;
}
function link(path, query = {}) {
  return `#/${encodePath(path)}${encodeQuery({ ns: route.value.namespace, ...query })}`;
}
var shownHash = location.hash;
var unsaved = /* @__PURE__ */ new Set();
var edited = /* @__PURE__ */ new Set();
function mayLeave() {
  return unsaved.size === 0 || confirm("You have unsaved changes. Leave this page anyway?");
}
function show() {
  shownHash = location.hash;
  route.set(parse(shownHash));
}
function go(target, options = {}) {
  if (options.replace) history.replaceState(null, "", target);
  else history.pushState(null, "", target);
  show();
}
function useMembership(forms, isMember) {
  d2(() => {
    const form = {};
    if (isMember) forms.add(form);
    return () => void forms.delete(form);
  }, [forms, isMember]);
}
function useUnsaved(isUnsaved) {
  useMembership(unsaved, isUnsaved);
}
function useKeptInput(isEdited) {
  useMembership(edited, isEdited);
}
function hasInput() {
  return unsaved.size + edited.size > 0;
}
addEventListener("hashchange", () => {
  if (location.hash === shownHash) return;
  if (mayLeave()) show();
  else history.pushState(null, "", shownHash || "#/");
});
addEventListener("beforeunload", (event) => {
  if (unsaved.size > 0) event.preventDefault();
});

// web/lib/session.ts
var KEY = "strongroom.session";
function restore() {
  try {
    const kept = JSON.parse(sessionStorage.getItem(KEY) ?? "null");
    return typeof kept?.token === "string" ? kept : void 0;
  } catch {
    return void 0;
  }
}
var session = new Store(restore());
session.watch(() => {
  const current = session.value;
  try {
    if (current?.isKept && !current.isExpired) sessionStorage.setItem(KEY, JSON.stringify(current));
    else sessionStorage.removeItem(KEY);
  } catch {
  }
});
function expire(token) {
  const current = session.value;
  if (current?.token !== token || current.isExpired) return;
  session.set({ ...current, isExpired: true, keepsPage: Boolean(current.entityId) && hasInput() });
}
function countDependent(user, source) {
  session.set({ ...user, dependents: { ...user.dependents, [source]: (user.dependents?.[source] ?? 0) + 1 } });
}
var otherTabs = new BroadcastChannel(KEY);
otherTabs.onmessage = ({ data }) => {
  if (data.id && session.value?.id === data.id) countDependent(session.value, data.source);
};
function addDependent(token, source) {
  const current = session.value;
  if (!current || current.token !== token) return;
  countDependent(current, source);
  if (current.isKept) otherTabs.postMessage({ id: current.id, source });
}

// web/lib/warnings.ts
var serverWarnings = new Store([]);
function dismissWarnings(matches3 = () => true) {
  if (serverWarnings.value.some(matches3)) serverWarnings.set(serverWarnings.value.filter((it) => !matches3(it)));
}
function reportWarnings(path, texts, codes = []) {
  const added = [...new Set(texts)].filter((text2) => !serverWarnings.value.some((it) => it.text === text2));
  const warnings = added.map((text2) => ({ path, text: text2, code: codes[texts.indexOf(text2)] }));
  if (added.length > 0) serverWarnings.set([...serverWarnings.value, ...warnings]);
}
addEventListener("hashchange", ({ newURL }) => newURL === location.href && dismissWarnings());
session.watch(() => (!session.value || session.value.isExpired) && dismissWarnings());
var { namespace } = route.value;
route.watch(() => {
  if (route.value.namespace !== namespace) dismissWarnings(({ path }) => !path.startsWith(`${route.value.namespace}/`));
  namespace = route.value.namespace;
});

// web/lib/http.ts
var uiUrl = new URL(".", import.meta.url);
var serverAddress = new URL("..", uiUrl).href.replace(/\/$/, "");
var TIMEOUT_MS = 6e4;
var ApiError = class extends Error {
  constructor(status, message, body = null, code = "other", line) {
    super(message);
    this.status = status;
    this.body = body;
    this.code = code;
    this.line = line;
  }
  status;
  body;
  code;
  line;
};
function hasStatus(error, ...statuses) {
  return error instanceof ApiError && statuses.includes(error.status);
}
function hasCode(error, ...codes) {
  return error instanceof ApiError && codes.includes(error.code);
}
function isForbidden(error) {
  return hasCode(error, "denied_by_policy", "unauthenticated");
}
function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}
function noAnswer() {
  return new ApiError(0, "The server is not responding. Check your connection and try again.");
}
function headerValue(text2) {
  return Array.from(new TextEncoder().encode(text2), (byte) => String.fromCharCode(byte)).join("");
}
async function send(method, path, options = {}) {
  if (path.split("/").some((part) => part === "." || part === "..")) {
    throw new ApiError(400, 'A path cannot contain a "." or ".." segment. Choose another name.');
  }
  const headers = { "X-Vault-Request": "true" };
  if (options.token) headers["X-Vault-Token"] = headerValue(options.token);
  if (options.namespace) headers["X-Vault-Namespace"] = headerValue(options.namespace);
  const body = options.body === void 0 ? void 0 : JSON.stringify(options.body);
  if (body) headers["Content-Type"] = method === "PATCH" ? "application/merge-patch+json" : "application/json";
  const response = await fetch(`${serverAddress}/v1/${encodePath(path)}${encodeQuery(options.query ?? {})}`, {
    method,
    headers: { ...headers, ...options.headers },
    body,
    cache: "no-store",
    signal: options.signal ?? AbortSignal.timeout(TIMEOUT_MS)
  }).catch(() => Promise.reject(noAnswer()));
  if (!response.ok) throw await errorOf(response);
  return response;
}
async function sendJson(method, path, options = {}) {
  const answer = await jsonOf(await send(method, path, options));
  if (!options.token && isObject(answer) && isObject(answer.auth) && answer.auth.client_token && Array.isArray(answer.warnings))
    reportWarnings([options.namespace, path].filter(Boolean).join("/"), answer.warnings.map(String));
  return answer;
}
async function jsonOf(response) {
  const text2 = await response.text().catch(() => Promise.reject(noAnswer()));
  try {
    return text2 ? parseJson(text2) : {};
  } catch {
    throw new ApiError(502, "The response is not JSON. Check that the proxy forwards /v1/ to the server.");
  }
}
function withoutList(error) {
  const items = error.replace(/^\d+ errors? occurred:\s*\* /, "");
  return (items === error ? error : items.replaceAll("\n	* ", "; ")).trim();
}
async function errorOf(response) {
  const body = await jsonOf(response).catch(() => null);
  const errors = isObject(body) && Array.isArray(body.errors) ? body.errors.map(String) : [];
  const fallback2 = response.status === 404 ? "Nothing was found at this path." : `The server returned status ${response.status}.`;
  const text2 = errors.map(withoutList).join("\n");
  const code = codeOf(response.headers.get("X-Strongroom-Error-Code"), errors.join(""));
  const line = Number(response.headers.get("X-Strongroom-Error-Line")) || void 0;
  return new ApiError(response.status, text2 || fallback2, body, code, line);
}

// web/lib/status.ts
var POLL_MS = 5e3;
var WAITING_POLL_MS = 1e3;
var nodeStatus = new Store({ isReachable: true });
var latest = 0;
async function refreshStatus() {
  const number = ++latest;
  const next = await sendJson("GET", "sys/seal-status", { signal: AbortSignal.timeout(1e4) }).then(
    (seal) => ({ seal, isReachable: true }),
    () => ({ seal: nodeStatus.value.seal, isReachable: false })
  );
  if (number === latest && JSON.stringify(next) !== JSON.stringify(nodeStatus.value)) nodeStatus.set(next);
}
async function watchStatus() {
  for (; ; ) {
    if (!document.hidden || !nodeStatus.value.seal) await refreshStatus();
    const { seal, isReachable } = nodeStatus.value;
    await new Promise((resolve) => setTimeout(resolve, isReachable && !seal?.sealed ? POLL_MS : WAITING_POLL_MS));
  }
}

// node_modules/preact/jsx-runtime/dist/jsxRuntime.mjs
var f3 = /* @__PURE__ */ Symbol.for("pv");
var o3 = 0;
function a3(t3, e3, n2, u3, a4, i3) {
  e3 || (e3 = {});
  var c3, l3, p3 = e3;
  if ("ref" in p3 && "function" != typeof t3) for (l3 in p3 = {}, e3) "ref" == l3 ? c3 = e3[l3] : p3[l3] = e3[l3];
  var s3 = { type: t3, props: p3, key: n2, ref: c3, __k: null, __: null, __b: 0, __e: null, __c: null, constructor: f3, __v: --o3, __i: -1, __u: 0 };
  return (a4 || i3) && (s3.__source = a4, s3.__self = i3), n.vnode && n.vnode(s3), s3;
}

// web/parts/icon.tsx
var PATHS = {
  alert: "M12 4 2.5 20h19zM12 10v4.5M12 17.2v.1",
  back: "m14 6-6 6 6 6",
  check: "m5 12.5 4.5 4.5L19 7.5",
  clock: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 7v5l3 2",
  close: "m6 6 12 12M18 6 6 18",
  cluster: "M9 3h6v6H9zM3 15h6v6H3zM15 15h6v6h-6zM12 9v3M6 15v-3h12v3",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  down: "m6 9.5 6 6 6-6",
  download: "M12 4v11m-5-4.5 5 5 5-5M5 20h14",
  edit: "M4 20h4L19.5 8.5l-4-4L4 16zM13 7l4 4",
  engine: "m12 3 8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  eye: "M2 12q4-7 10-7t10 7q-4 7-10 7T2 12M12 9a3 3 0 1 0 0 6 3 3 0 0 0 0-6",
  eyeOff: "M2 12q4-7 10-7t10 7q-4 7-10 7T2 12M4 4l16 16",
  folder: "M3 5h6.5l2 3H21v11H3z",
  gauge: "M5 19a9 9 0 1 1 14 0zM12 14l4-5",
  group: "M9 5a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M2.5 20q1-5 6.5-5t6.5 5M16 5.5q3.5 3 0 6M18 15.5q3 1 3.5 4.5",
  info: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18M12 11v5.5M12 7.7v.1",
  key: "M8 11.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M11.3 12.7 20 4M16.5 7.5l3 3",
  layers: "m12 4 9 5-9 5-9-5zM3 14.5l9 5 9-5",
  link: "m9.5 14.5 5-5M11 6.5 13 4.7a4.4 4.4 0 0 1 6.3 6.3l-1.8 2M13 17.5l-2 1.8A4.4 4.4 0 0 1 4.7 13l1.8-2",
  lock: "M5 11h14v9.5H5zM8 11V7.5a4 4 0 0 1 8 0V11",
  login: "M14 4h6v16h-6M3 12h11m-4-4 4 4-4 4",
  logout: "M10 4H4v16h6M9 12h12m-4-4 4 4-4 4",
  menu: "M4 7h16M4 12h16M4 17h16",
  move: "M4 12h15m-6-6 6 6-6 6",
  next: "m10 6 6 6-6 6",
  plus: "M12 5v14M5 12h14",
  policy: "m12 3 8 3v5q0 7-8 10-8-3-8-10V6zM8.5 12l2.5 2.5 4.5-5",
  search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.5 15.5 20 20",
  terminal: "m5 7 5 5-5 5M13 18h6",
  token: "M3 6h18v4a2 2 0 0 0 0 4v4H3v-4a2 2 0 0 0 0-4zM14 9v6",
  trash: "M4 7h16M9 7V4h6v3M6.5 7l1 13h9l1-13",
  upload: "M12 16V5m-5 4.5 5-5 5 5M5 20h14",
  user: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4.5 20.5q1-5.5 7.5-5.5t7.5 5.5"
};
function Icon({ name }) {
  return /* @__PURE__ */ a3("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true", children: /* @__PURE__ */ a3("path", { d: PATHS[name] }) });
}

// web/parts/button.tsx
function Button(props) {
  const { kind, risky, icon, label, href, submit, busy, disabled, onClick, children } = props;
  const classes = ["button", kind, risky && "risky", !children && "square"].filter(Boolean).join(" ");
  const common = { class: classes, title: label, "aria-label": label };
  const content = [icon && /* @__PURE__ */ a3(Icon, { name: icon }, "icon"), children];
  if (href !== void 0) {
    return /* @__PURE__ */ a3("a", { ...common, href, children: content });
  }
  const click = (event) => busy ? event.preventDefault() : onClick?.();
  return /* @__PURE__ */ a3("button", { ...common, type: submit ? "submit" : "button", disabled, "aria-busy": busy, onClick: click, children: content });
}
async function copy(text2) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text2);
  const fill2 = (event) => {
    event.clipboardData?.setData("text/plain", text2);
    event.preventDefault();
  };
  document.addEventListener("copy", fill2);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill2);
  if (!isCopied) throw new Error("The browser refused to copy.");
}
function CopyButton({ text: text2, what }) {
  const [result, setResult] = s2();
  const click = async () => {
    setResult(
      await copy(text2).then(
        () => "Copied",
        () => "Not copied"
      )
    );
    setTimeout(() => setResult(void 0), 2e3);
  };
  const icon = result === void 0 ? "copy" : result === "Copied" ? "check" : "alert";
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Button, { kind: "quiet", icon, label: `Copy ${what}`, onClick: click }),
    /* @__PURE__ */ a3("span", { class: "visually-hidden", "aria-live": "polite", children: result })
  ] });
}

// web/parts/notice.tsx
var ICONS = { info: "info", good: "check", warning: "alert", bad: "alert" };
var MESSAGE_SHOWN_MAX = 2e3;
function Notice({ tone = "info", title, actions, children }) {
  return /* @__PURE__ */ a3("div", { class: `notice ${tone}`, role: tone === "bad" ? "alert" : void 0, children: [
    /* @__PURE__ */ a3(Icon, { name: ICONS[tone] }),
    /* @__PURE__ */ a3("div", { class: "notice-text", children: [
      title && /* @__PURE__ */ a3("strong", { children: title }),
      children && /* @__PURE__ */ a3("div", { children })
    ] }),
    actions && /* @__PURE__ */ a3("div", { class: "row", children: actions })
  ] });
}
function ErrorNotice({ error, retry }) {
  if (error === void 0) return null;
  const message = messageOf(error).slice(0, MESSAGE_SHOWN_MAX);
  const isDenied = isForbidden(error);
  return /* @__PURE__ */ a3(Notice, { tone: "bad", actions: retry && !isDenied && /* @__PURE__ */ a3(Button, { onClick: retry, children: "Try again" }), children: /* @__PURE__ */ a3("span", { class: "message", children: isDenied ? "Permission denied. Your token's policies do not allow this." : message }) });
}
function Await({ loaded, children }) {
  const { data, error, reload } = loaded;
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(ErrorNotice, { error, retry: reload }),
    data === void 0 && error === void 0 && /* @__PURE__ */ a3(Loading, {}),
    data !== void 0 && children(data)
  ] });
}
function Loading() {
  return /* @__PURE__ */ a3("p", { class: "loading", children: "Loading…" });
}
function Badge({ tone, children }) {
  return /* @__PURE__ */ a3("span", { class: `badge ${tone ?? ""}`, children });
}
function Empty({ icon, title, actions, children }) {
  return /* @__PURE__ */ a3("div", { class: "empty", children: [
    /* @__PURE__ */ a3(Icon, { name: icon }),
    /* @__PURE__ */ a3("h2", { children: title }),
    children && /* @__PURE__ */ a3("p", { children }),
    actions && /* @__PURE__ */ a3("div", { class: "row", children: actions })
  ] });
}
var confirmation = new Store(void 0);
var timer;
function toast(text2) {
  clearTimeout(timer);
  confirmation.set(text2);
  timer = setTimeout(() => confirmation.set(void 0), 5e3);
}
function Toasts() {
  const text2 = useStore(confirmation);
  return /* @__PURE__ */ a3("div", { class: "toasts", role: "status", children: text2 && /* @__PURE__ */ a3("bdi", { class: "toast", children: text2.slice(0, 300) }) });
}

// web/lib/characters.ts
var INVISIBLE = /(?![ \t\n]|(?<=[^\p{ASCII}\p{sc=Latin}])(?:\u200c|\u200d|\ufe0f))[\p{Cc}\p{Z}\p{DI}]/u;
var AT_END = String.raw`(?<!\s)\s+$`;
var AROUND_SEGMENT = "(?<=^|(?<! )/) +|(?<! ) +(?=$|/(?! ))";
var IN_NAME = new RegExp(String.raw`${AROUND_SEGMENT}|[\t\n]|${INVISIBLE.source}`, "gu");
var IN_PROSE = new RegExp(String.raw`(?!\p{Zs}|\r\n)${INVISIBLE.source}`, "gu");
var SYMBOLS = { " ": "␣", "	": "⇥", "\n": "↵", "\r": "\\r" };
var NAME_SHOWN_MAX = 300;
var PROSE_SHOWN_MAX = 2e3;
var HIDDEN_IN_VALUE = new RegExp(String.raw`(^\s+|${AT_END}|${INVISIBLE.source})`, "u");
var HIDDEN_IN_LINE = new RegExp(`(${AT_END}|${INVISIBLE.source})`, "u");
function symbolsOf(hidden) {
  return hidden.replace(/./gs, (it) => SYMBOLS[it] ?? `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
function shortened(text2, length) {
  return text2.length > length ? `${text2.slice(0, length)}…` : text2;
}
function visible(name) {
  return shortened(name, NAME_SHOWN_MAX).replace(IN_NAME, symbolsOf);
}
function visibleProse(text2) {
  return shortened(text2, PROSE_SHOWN_MAX).replace(IN_PROSE, symbolsOf);
}
function describeHidden(text2) {
  const lines = text2.replaceAll("\r\n", "\n");
  const content = lines.trim().includes("\n") ? lines.replace(/\n$/, "") : lines;
  const findings = [];
  if (content.trim() !== "" && content !== content.trimStart()) findings.push("starts with whitespace");
  if (text2.includes("\r\n")) findings.push("has Windows line breaks");
  if (INVISIBLE.test(content.trim())) findings.push("has an invisible character");
  if (content.endsWith("\n")) findings.push("ends with a line break");
  else if (content !== content.trimEnd()) findings.push("ends with whitespace");
  return new Intl.ListFormat("en-GB").format(findings) || void 0;
}

// web/lib/format.ts
function count(number, singular, plural = `${singular}s`) {
  return `${number.toLocaleString("en", { maximumFractionDigits: 20 })} ${number === 1 ? singular : plural}`;
}
function duration(seconds) {
  const days = seconds < 172800 ? 0 : Math.floor(seconds / 86400);
  const hours = Math.floor(seconds / 3600) - days * 24;
  const minutes = Math.floor(seconds / 60) % 60;
  const rest = Number((seconds % 60).toFixed(9));
  const parts = [days && count(days, "day"), hours && `${hours} h`, minutes && `${minutes} min`, rest && `${rest} s`];
  return seconds > 0 ? parts.filter(Boolean).join(" ") : `${seconds} s`;
}
function roughDuration(seconds) {
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 3570) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h`;
  const days = Math.round(seconds / 86400);
  return days < 730 ? count(days, "day") : count(Math.round(days / 365.25), "year");
}
function relativeTime(time2, now = Date.now()) {
  const seconds = (time2.getTime() - now) / 1e3;
  if (Math.abs(seconds) < 5) return "just now";
  return seconds < 0 ? `${roughDuration(-seconds)} ago` : `in ${roughDuration(seconds)}`;
}
function size(bytes) {
  const power = [3, 2, 1].find((it) => bytes > 0 && bytes % 1024 ** it === 0);
  return power ? `${(bytes / 1024 ** power).toLocaleString("en")} ${"KMG"[power - 1]}iB` : count(bytes, "byte");
}

// web/lib/load.ts
function useLoad(load, key, everyMs) {
  const id = JSON.stringify(key);
  const [state, setState] = s2({ id });
  const [attempt, setAttempt] = s2(0);
  const token = useStore(session)?.token;
  const { seal, isReachable } = useStore(nodeStatus);
  const isUp = isReachable && !seal?.sealed;
  y2(() => {
    const control = new AbortController();
    let timer2;
    const repeat = () => {
      if (everyMs && !control.signal.aborted)
        timer2 = setTimeout(() => document.hidden || session.value?.isExpired ? repeat() : run(), everyMs);
    };
    const run = async () => {
      try {
        const data = await load(control.signal);
        if (!control.signal.aborted) setState({ id, token, data, loadedAt: Date.now() });
      } catch (error) {
        const mayKeep = (last) => last.id === id && (last.token === token || !isForbidden(error));
        if (!control.signal.aborted) setState((last) => mayKeep(last) ? { ...last, error } : { id, error });
      }
      repeat();
    };
    void run();
    return () => {
      control.abort();
      clearTimeout(timer2);
    };
  }, [id, attempt, token, isUp, everyMs]);
  return { ...state.id === id ? state : {}, reload: () => setAttempt((last) => last + 1) };
}
function useResult(key) {
  const user = useStore(session);
  const token = user?.isExpired ? void 0 : user?.token;
  const [result, setResult] = useKeyed([token, key]);
  d2(() => {
    if (user?.isExpired) setResult(void 0);
  }, [user?.isExpired]);
  return [result, setResult];
}
function useKeyed(key) {
  const id = JSON.stringify(key);
  const [state, setState] = s2({ id });
  return [state.id === id ? state.result : void 0, (result) => setState({ id, result })];
}
function useAction(act, key = []) {
  const [isBusy, setBusy] = s2(false);
  const [error, setError] = useKeyed(key);
  const isRunning = _2(false);
  const run = async (...values) => {
    if (isRunning.current) return;
    isRunning.current = true;
    setBusy(true);
    setError(void 0);
    try {
      await act(...values);
    } catch (error2) {
      setError(error2);
    }
    setBusy(false);
    isRunning.current = false;
  };
  return { isBusy, error, run };
}

// web/parts/text.tsx
var VALUE_SHOWN_MAX = 4e3;
var WORD_MAX = 20;
var WORD_END = /(?=[\p{L}\p{N}])(?<=[\p{L}\p{M}\p{N}][/_.:@=-]+)|(?<=\p{Ll}{3})(?=\p{Lu}\p{Ll}{2})/u;
var AFTER_SLASH = /(?<=\/)(?=[\p{L}\p{N}])/u;
var LONG_WORD = new RegExp(String.raw`(\S{${WORD_MAX + 1},})`, "u");
function breakable(text2, places = AFTER_SLASH) {
  const mark = (part, index) => index % 2 ? /* @__PURE__ */ a3("span", { class: "long", children: part }) : part;
  return text2.split(places).map((word, index) => [index > 0 && /* @__PURE__ */ a3("wbr", {}), word.split(LONG_WORD).map(mark)]);
}
function Name({ children }) {
  return /* @__PURE__ */ a3("bdi", { class: "name", children: breakable(visible(children), WORD_END) });
}
function Prose({ children }) {
  return /* @__PURE__ */ a3("bdi", { class: "prose", children: breakable(visibleProse(children)) });
}
function marked(text2, hidden) {
  const mark = (part) => /* @__PURE__ */ a3("span", { class: "hidden-character", "data-symbol": symbolsOf(part), children: /* @__PURE__ */ a3("span", { children: part }) });
  return text2.split(hidden).map((part, index) => index % 2 ? mark(part) : part);
}
function Text({ text: text2, hidden = HIDDEN_IN_VALUE }) {
  const [isWhole, setWhole] = s2(false);
  const isShortened = !isWhole && text2.length > VALUE_SHOWN_MAX;
  const mayScroll = text2.length > 300 || text2.split("\n", 13).length > 12;
  return /* @__PURE__ */ a3("span", { class: "value", children: [
    /* @__PURE__ */ a3("bdi", { tabIndex: mayScroll ? 0 : void 0, children: marked(isShortened ? `${text2.slice(0, VALUE_SHOWN_MAX)}…` : text2, hidden) }),
    isShortened && /* @__PURE__ */ a3(Button, { onClick: () => setWhole(true), children: [
      "Show all ",
      count(text2.length, "character")
    ] })
  ] });
}
function Remark({ value }) {
  if (typeof value !== "string") return /* @__PURE__ */ a3(Badge, { children: typeOf(value) });
  if (value === "") return /* @__PURE__ */ a3(Badge, { children: "empty" });
  const hidden = describeHidden(value);
  return hidden ? /* @__PURE__ */ a3(Badge, { tone: "warning", children: hidden }) : null;
}
function Value({ children }) {
  return /* @__PURE__ */ a3("span", { class: "remarked", children: [
    /* @__PURE__ */ a3(Text, { text: toText(children) }),
    /* @__PURE__ */ a3(Remark, { value: children })
  ] });
}
function Masked({ value, what }) {
  const [isShown, setShown] = useResult([]);
  const label = `${isShown ? "Hide" : "Show"} ${visible(what)}`;
  return /* @__PURE__ */ a3("span", { class: "masked", children: [
    isShown ? /* @__PURE__ */ a3(Value, { children: value }) : /* @__PURE__ */ a3("span", { class: "remarked", children: [
      /* @__PURE__ */ a3("span", { class: "dots", role: "img", "aria-label": "hidden", children: "••••••••••••" }),
      /* @__PURE__ */ a3(Remark, { value })
    ] }),
    /* @__PURE__ */ a3(Button, { kind: "quiet", icon: isShown ? "eyeOff" : "eye", label, onClick: () => setShown(!isShown) }),
    /* @__PURE__ */ a3(CopyButton, { text: toText(value), what: visible(what) })
  ] });
}
function Copyable({ value, what }) {
  return /* @__PURE__ */ a3("span", { class: "masked", children: [
    /* @__PURE__ */ a3(Value, { children: value }),
    /* @__PURE__ */ a3(CopyButton, { text: value, what: visible(what) })
  ] });
}
function Time({ at }) {
  const time2 = new Date(typeof at === "number" ? at * 1e3 : at ?? "");
  if (!(time2.getTime() > 0)) return /* @__PURE__ */ a3("span", { class: "muted", children: "–" });
  return /* @__PURE__ */ a3("time", { dateTime: time2.toISOString(), title: time2.toLocaleString(), children: relativeTime(time2) });
}
function Moment({ at }) {
  return /* @__PURE__ */ a3($, { children: [
    new Date(typeof at === "number" ? at * 1e3 : at).toLocaleString(),
    " (",
    /* @__PURE__ */ a3(Time, { at }),
    ")"
  ] });
}

// web/parts/warnings.tsx
function Warnings({ warnings }) {
  d2(() => dismissWarnings(({ text: text2 }) => !!warnings?.includes(text2)), [warnings]);
  const notice = (text2) => /* @__PURE__ */ a3(Notice, { tone: "warning", children: /* @__PURE__ */ a3("span", { class: "message", children: text2 }) }, text2);
  return /* @__PURE__ */ a3($, { children: warnings?.map(notice) });
}
function PageWarnings() {
  const warnings = useStore(serverWarnings);
  const element = _2(null);
  y2(() => void element.current?.scrollIntoView({ block: "nearest" }), [warnings]);
  if (warnings.length === 0) return null;
  return /* @__PURE__ */ a3("section", { ref: element, "aria-label": "Server warnings", "aria-live": "polite", children: /* @__PURE__ */ a3(Notice, { tone: "warning", actions: /* @__PURE__ */ a3(Button, { onClick: () => dismissWarnings(), children: "Dismiss" }), children: warnings.map(({ path, text: text2 }) => /* @__PURE__ */ a3("p", { children: [
    /* @__PURE__ */ a3("strong", { children: [
      "Warning from ",
      /* @__PURE__ */ a3(Name, { children: path })
    ] }),
    /* @__PURE__ */ a3("span", { class: "message", children: text2 })
  ] }, text2)) }) });
}

// web/parts/page.tsx
function useTitle(title) {
  y2(() => {
    const before = document.title;
    const own = `${visible(title)} · Strongroom`;
    document.title = own;
    return () => {
      if (document.title === own) document.title = before;
    };
  }, [title]);
}
function Page({ title, trail = [], intro, actions, command: command2, children }) {
  useTitle(title);
  return /* @__PURE__ */ a3("div", { class: "page", children: [
    /* @__PURE__ */ a3("header", { class: "page-head", children: [
      /* @__PURE__ */ a3("div", { class: "page-title", children: [
        trail.length > 0 && /* @__PURE__ */ a3("nav", { class: "trail", "aria-label": "Breadcrumb", children: trail.map(({ label, href }) => /* @__PURE__ */ a3("a", { href, children: /* @__PURE__ */ a3(Name, { children: label }) }, href)) }),
        /* @__PURE__ */ a3("h1", { children: /* @__PURE__ */ a3(Name, { children: title }) }),
        intro && /* @__PURE__ */ a3("div", { class: "muted", children: intro })
      ] }),
      actions && /* @__PURE__ */ a3("div", { class: "row", children: actions })
    ] }),
    /* @__PURE__ */ a3(PageWarnings, {}),
    children,
    command2 && /* @__PURE__ */ a3(Command, { text: command2 })
  ] });
}
function Panel({ title, intro, command: command2, children }) {
  useTitle(title);
  return /* @__PURE__ */ a3("div", { class: "panel", children: [
    /* @__PURE__ */ a3(Brand, {}),
    /* @__PURE__ */ a3("div", { class: "panel-body stack", children: [
      /* @__PURE__ */ a3("header", { children: [
        /* @__PURE__ */ a3("h1", { children: title }),
        intro && /* @__PURE__ */ a3("div", { class: "muted", children: intro })
      ] }),
      children
    ] }),
    command2 && /* @__PURE__ */ a3(Command, { text: command2 })
  ] });
}
function Brand() {
  return /* @__PURE__ */ a3("span", { class: "brand", children: [
    /* @__PURE__ */ a3("img", { src: new URL("icon.svg", uiUrl).href, alt: "", width: 26, height: 26 }),
    "Strongroom"
  ] });
}
function Command({ text: text2 }) {
  return /* @__PURE__ */ a3("div", { class: "command", children: [
    /* @__PURE__ */ a3(Icon, { name: "terminal" }),
    /* @__PURE__ */ a3("code", { dir: "ltr", children: text2.split(/((?<= )-\S+)/).map(
      (part, index) => index % 2 ? /* @__PURE__ */ a3("span", { class: "flag", children: part }, part) : breakable(part)
    ) }),
    /* @__PURE__ */ a3(CopyButton, { text: text2, what: "command" })
  ] });
}
function Card({ title, actions, flush, children }) {
  return /* @__PURE__ */ a3("section", { class: "card", children: [
    title && /* @__PURE__ */ a3("header", { class: "card-head", children: [
      /* @__PURE__ */ a3("h2", { children: title }),
      actions && /* @__PURE__ */ a3("div", { class: "row", children: actions })
    ] }),
    /* @__PURE__ */ a3("div", { class: flush ? void 0 : "card-body stack", children })
  ] });
}
function Tabs({ tabs, current, minor }) {
  return /* @__PURE__ */ a3("nav", { class: minor ? "tabs minor" : "tabs", "aria-label": minor ? "More views" : "Views", children: tabs.map(
    (tab) => tab && /* @__PURE__ */ a3("a", { href: tab.href, "aria-current": tab.label === current ? "page" : void 0, children: tab.label }, tab.href)
  ) });
}
function Facts({ facts }) {
  return /* @__PURE__ */ a3("dl", { class: "facts", children: facts.map(
    (fact) => fact && /* @__PURE__ */ a3("div", { children: [
      /* @__PURE__ */ a3("dt", { children: /* @__PURE__ */ a3(Name, { children: fact[0] }) }),
      /* @__PURE__ */ a3("dd", { children: fact[1] })
    ] }, fact[0])
  ) });
}

// web/parts/form.tsx
var PRIVATE_INPUT = { autocomplete: "off", autocapitalize: "off", spellcheck: false };
function Form({ action, submit, danger, disabled, actions, children }) {
  const [isEdited, setEdited] = s2(false);
  useKeptInput(isEdited || action.isBusy || action.error !== void 0);
  const send5 = (event) => {
    event.preventDefault();
    event.stopPropagation();
    setEdited(false);
    void action.run();
  };
  return /* @__PURE__ */ a3("form", { class: "stack", onSubmit: send5, onInput: () => setEdited(true), children: [
    children,
    /* @__PURE__ */ a3(ErrorNotice, { error: action.error }),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { submit: true, kind: danger ? "danger" : "primary", busy: action.isBusy, disabled, children: submit }),
      actions
    ] })
  ] });
}
function Field({
  label,
  help,
  error,
  remark,
  children
}) {
  const id = j2();
  return /* @__PURE__ */ a3("div", { class: "field", children: [
    /* @__PURE__ */ a3("div", { class: "field-head", children: [
      /* @__PURE__ */ a3("label", { for: id, children: label }),
      /* @__PURE__ */ a3("span", { id: `${id}-remark`, class: "field-remark", children: remark })
    ] }),
    children({ id, "aria-describedby": `${id}-remark ${id}-note`, "aria-invalid": Boolean(error) }),
    /* @__PURE__ */ a3("div", { id: `${id}-note`, class: "field-note", children: [
      error && /* @__PURE__ */ a3("div", { class: "field-error", role: "alert", children: error }),
      help
    ] })
  ] });
}
function PairRemark({ pair: [key = "", value = ""] }) {
  const inKey = describeHidden(key);
  const inValue = describeHidden(value);
  if (!inKey && !inValue) return null;
  return /* @__PURE__ */ a3("div", { class: "field-remark", children: [
    inKey && `The key ${inKey}. `,
    inValue && `The value ${inValue}.`
  ] });
}
function TextField({ label, help, error, remark, onChange, type = "text", rows, ...rest }) {
  const input = (event) => onChange(event.currentTarget.value);
  const common = { ...PRIVATE_INPUT, ...rest, onInput: input };
  return /* @__PURE__ */ a3(Field, { label, help, error, remark: remark ?? describeHidden(rest.value), children: (control) => rows ? /* @__PURE__ */ a3("textarea", { ...common, ...control, rows }) : /* @__PURE__ */ a3("input", { ...common, ...control, type }) });
}
function SuggestField({ suggestions, ...props }) {
  const id = j2();
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(TextField, { ...props, list: id }),
    /* @__PURE__ */ a3("datalist", { id, children: suggestions.map((it) => /* @__PURE__ */ a3("option", { value: it }, it)) })
  ] });
}
function SelectField({ value, onChange, options, ...labelled }) {
  const pairs = options.map((option2) => typeof option2 === "string" ? [option2, visible(option2)] : option2);
  return /* @__PURE__ */ a3(Field, { ...labelled, children: (control) => /* @__PURE__ */ a3("select", { ...control, value, onChange: (event) => onChange(event.currentTarget.value), children: pairs.map(([option2, text2]) => /* @__PURE__ */ a3("option", { value: option2, children: text2 }, option2)) }) });
}
function CheckField(props) {
  const id = j2();
  const change = (event) => props.onChange(event.currentTarget.checked);
  return /* @__PURE__ */ a3("div", { class: "check", children: [
    /* @__PURE__ */ a3("input", { id, type: "checkbox", checked: props.value, onChange: change, "aria-describedby": `${id}-note` }),
    /* @__PURE__ */ a3("label", { for: id, children: props.label }),
    /* @__PURE__ */ a3("div", { id: `${id}-note`, class: "field-note", children: props.help })
  ] });
}
function SearchField(props) {
  const input = (event) => props.onChange(event.currentTarget.value);
  const { label, value } = props;
  return /* @__PURE__ */ a3("input", { ...PRIVATE_INPUT, type: "search", "aria-label": label, placeholder: label, value, onInput: input });
}

// web/start/focus.ts
function useFocus(trigger) {
  const element = _2(null);
  d2(() => element.current?.querySelector("input, select")?.focus(), [trigger]);
  return element;
}

// web/mfa/key.tsx
function KeyCard({ value: { url, barcode } }) {
  const secret = new URLSearchParams(url.split("?")[1]).get("secret") ?? url;
  return /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3("p", { children: "Add this key to the authenticator app now. The server will not show it again." }),
    barcode && /* @__PURE__ */ a3("img", { class: "mfa-barcode", src: `data:image/png;base64,${barcode}`, alt: "QR code of the key", width: 200 }),
    /* @__PURE__ */ a3(Masked, { value: secret, what: "key" })
  ] });
}

// web/mfa/challenge.tsx
var nameOf = ({ id, name }) => visible(name || id.slice(0, 8));
function Challenge({ requirement, namespace: namespace2, onAccepted, onCancel }) {
  const { mfa_request_id, mfa_constraints } = requirement;
  const [chosen, setChosen] = s2({});
  const [codes, setCodes] = s2({});
  const rules2 = Object.entries(mfa_constraints).map(([rule, { any }]) => {
    return { rule, any, method: any.find(({ id }) => id === chosen[rule]) ?? any[0] };
  });
  const methods = [...new Map(rules2.flatMap(({ method }) => method ? [[method.id, method]] : [])).values()];
  const focus = useFocus();
  const action = useAction(async () => {
    const mfa_payload = Object.fromEntries(methods.map(({ id }) => [id, [codes[id] ?? ""]]));
    const body = { mfa_request_id, mfa_payload };
    await onAccepted(await sendJson("POST", "sys/mfa/validate", { body, namespace: namespace2 }));
  });
  return /* @__PURE__ */ a3(Panel, { title: "Enter your code", intro: "This login needs a one-time code from your authenticator app.", children: /* @__PURE__ */ a3(Form, { action, submit: "Verify", actions: /* @__PURE__ */ a3(Button, { onClick: onCancel, children: "Back" }), children: [
    rules2.map(
      ({ rule, any, method }) => any.length > 1 && /* @__PURE__ */ a3(
        SelectField,
        {
          label: `Method for ${visible(rule)}`,
          options: any.map((it) => [it.id, nameOf(it)]),
          value: method?.id ?? "",
          onChange: (id) => setChosen({ ...chosen, [rule]: id })
        },
        rule
      )
    ),
    methods.map((method) => /* @__PURE__ */ a3("div", { class: "stack", ref: method === methods[0] ? focus : void 0, children: [
      method.self_enrollment_enabled && /* @__PURE__ */ a3(Enrolment, { request: mfa_request_id, method: method.id, namespace: namespace2 }),
      /* @__PURE__ */ a3(
        TextField,
        {
          label: methods.length > 1 ? `Code for ${nameOf(method)}` : "Code",
          autocomplete: "one-time-code",
          required: true,
          value: codes[method.id] ?? "",
          onChange: (code) => setCodes((last) => ({ ...last, [method.id]: code }))
        }
      )
    ] }, method.id))
  ] }) });
}
function Enrolment({ request: request2, method, namespace: namespace2 }) {
  const body = { mfa_request_id: request2, method_id: method };
  const loaded = useLoad(
    () => sendJson("POST", "identity/mfa/method/totp/self-enroll", { body, namespace: namespace2 }),
    [request2, method]
  );
  return /* @__PURE__ */ a3(Await, { loaded, children: ({ data }) => /* @__PURE__ */ a3(KeyCard, { value: data }) });
}

// web/start/choice.tsx
function Choice({ label, options, value, onChange }) {
  return /* @__PURE__ */ a3("fieldset", { class: "start-choice", "aria-label": label, children: options.map(([option2, text2]) => /* @__PURE__ */ a3(
    "button",
    {
      type: "button",
      class: "button",
      "aria-pressed": option2 === value,
      onClick: () => onChange(option2),
      children: /* @__PURE__ */ a3(Name, { children: text2 })
    },
    option2
  )) });
}

// web/lib/api.ts
var TOKEN_CHECK_TIMEOUT_MS = 1e4;
async function checkToken({ token, namespace: namespace2 }) {
  try {
    await send("GET", "sys/internal/ui/mounts", {
      token,
      namespace: namespace2,
      signal: AbortSignal.timeout(TOKEN_CHECK_TIMEOUT_MS)
    });
    return true;
  } catch (error) {
    if (hasStatus(error, 403) || hasCode(error, "namespace_not_found")) expire(token);
    return false;
  }
}
async function raw(method, path, options = {}) {
  const current = session.value;
  try {
    return await send(method, path, { token: current?.token, namespace: route.value.namespace, ...options });
  } catch (error) {
    if (hasStatus(error, 403) && current && options.token === void 0) {
      await checkToken(current);
      if (session.value?.isExpired) throw new ApiError(403, "The token had expired or was revoked. Try again.");
    }
    if (hasStatus(error, 0, 502, 503) && !options.signal?.aborted) void refreshStatus();
    throw error;
  }
}
function warningsOf(body, headers) {
  return [
    ...isObject(body) && Array.isArray(body.warnings) ? body.warnings : [],
    headers?.get("X-Strongroom-Warning")
  ].filter((it) => typeof it === "string");
}
async function call(method, path, options = {}) {
  const page = route.value;
  const token = options.token ?? session.value?.token;
  const source = [options.namespace ?? page.namespace, path].filter(Boolean).join("/");
  const settle = (warnings2, codes2) => {
    const isRelevant = method !== "GET" || route.value === page;
    if (isRelevant && session.value && !options.isQuiet) reportWarnings(source, warnings2, codes2);
    if (options.namespace === void 0 && route.value.namespace !== page.namespace)
      throw new Error("The namespace changed during the request.");
  };
  const response = await raw(method, path, options).catch((error) => {
    settle(warningsOf(error instanceof ApiError && error.body));
    throw error;
  });
  const answer = await jsonOf(response);
  const { auth, lease_id } = answer ?? {};
  if (path.startsWith("auth/token/create") && auth?.orphan === false) addDependent(token, `Tokens from ${source}`);
  if (lease_id && !path.startsWith("sys/")) addDependent(token, `Credentials from ${source}`);
  const warnings = warningsOf(answer, response.headers);
  if (method !== "GET" && !options.isQuiet && !options.continues) dismissWarnings((it) => it.path === source);
  const sent = response.headers.get("X-Strongroom-Warning-Codes")?.split(",");
  const codes = warningsOf(answer).map((text2, position) => codeOf(sent?.[position], text2));
  settle(warnings, codes);
  return warnings.length > 0 ? { ...answer, warnings } : answer;
}
async function read(path, options) {
  return (await call("GET", path, options)).data;
}
async function list(path, options = {}) {
  try {
    const data = await read(path, { ...options, query: { list: "true", ...options.query } });
    return { ...data, keys: data.keys ?? [] };
  } catch (error) {
    if (hasStatus(error, 404) && JSON.stringify(error.body) === '{"errors":[]}') return { keys: [] };
    throw error;
  }
}
function write(path, body = {}, options) {
  return call("POST", path, { ...options, body });
}
async function remove(path, options) {
  await call("DELETE", path, options);
}
var api = { raw, call, read, list, write, remove };

// web/access/token-api.ts
function tokenTitle({ display_name, path, meta, policies }) {
  if (!display_name && policies?.includes("response-wrapping")) return "Wrapping token";
  const role = !path.includes("auth/token/") && meta?.role_name;
  return role ? `${role} (${display_name})` : display_name;
}
function endpoint(verb, { accessor, token }) {
  return `auth/token/${verb}${accessor !== void 0 ? "-accessor" : token !== void 0 ? "" : "-self"}`;
}
function readOwnToken() {
  return api.read("auth/token/lookup-self", { namespace: session.value?.namespace ?? "" });
}
async function readToken(name) {
  const path = endpoint("lookup", name);
  return path.endsWith("-self") ? readOwnToken() : (await api.write(path, name)).data;
}

// web/lib/command.ts
function quote(word) {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  const quoted2 = (text2) => `'${text2.replaceAll("'", "'\\''")}'`;
  if (!/[\p{Cc}\p{Cf}]/u.test(word)) return quoted2(word);
  const hex2 = (byte) => `\\x${byte.toString(16).padStart(2, "0")}`;
  const encode = (character) => Array.from(new TextEncoder().encode(character), hex2).join("");
  return `$'${word.replace(/[\p{Cc}\p{Cf}'\\]/gu, encode)}'`;
}
function rootCommand(name, ...words) {
  return ["strongroom", name, ...words.flatMap((word) => word ? [quote(word)] : [])].join(" ");
}
function command(name, ...words) {
  const { namespace: namespace2 } = route.value;
  return rootCommand(name, namespace2 && `-namespace=${namespace2}`, ...words);
}

// web/start/oidc.ts
var CHANNEL = "strongroom.oidc";
var bare = (state) => state.replace(/,ns=.*/s, "");
async function askForUrl({ mount, role, namespace: namespace2, signal }, nonce, callback) {
  const { data, warnings } = await sendJson(
    "POST",
    `auth/${mount}/oidc/auth_url`,
    { body: { role, redirect_uri: callback.href, client_nonce: nonce }, namespace: namespace2, signal }
  );
  if (/^https?:\/\//.test(data.auth_url)) return new URL(data.auth_url);
  const reason = warnings?.join(" ") ?? "The server did not return the provider's URL.";
  return new Error(data.auth_url ? reason : `${reason}
${callback.origin}${callback.pathname}`);
}
async function providerUrl(login, nonce) {
  const { mount, namespace: namespace2 } = login;
  const path = `auth/${encodePath(mount)}/oidc/callback`;
  let url = await askForUrl(login, nonce, new URL(`vault/${path}${encodeQuery({ namespace: namespace2 })}`, uiUrl));
  const postsForm = (it) => it instanceof URL && it.searchParams.get("response_mode") === "form_post";
  if (namespace2 && (url instanceof Error || postsForm(url))) {
    const other = await askForUrl(login, nonce, new URL(`vault/${encodePath(namespace2)}/${path}`, uiUrl));
    if (other instanceof URL || postsForm(url)) url = other;
  }
  if (url instanceof Error) throw url;
  return url;
}
function answerFor(state, signal) {
  const channel = new BroadcastChannel(CHANNEL);
  const done = new AbortController();
  return new Promise((resolve, reject) => {
    const receive = ({ origin, data }) => {
      if (origin !== location.origin || data?.source !== "oidc-callback" || bare(String(data.state)) !== state) return;
      channel.postMessage({ received: data.state });
      resolve(data);
    };
    channel.addEventListener("message", receive);
    addEventListener("message", receive, { signal: done.signal });
    signal.addEventListener("abort", () => reject(signal.reason), { signal: done.signal });
  }).finally(() => {
    done.abort();
    channel.close();
  });
}
async function logInWithBrowser(login) {
  const popup = open("", "_blank", "popup,width=520,height=680");
  if (!popup) throw new Error("The browser has blocked the login window. Allow pop-ups for this site, and try again.");
  try {
    const nonce = crypto.getRandomValues(new Uint32Array(6)).join("-");
    const url = await providerUrl(login, nonce);
    const state = bare(url.searchParams.get("state") ?? "");
    popup.location.href = url.href;
    const { code, error } = await answerFor(state, login.signal);
    if (error) throw new Error(`The provider rejected the login: ${error}`);
    const query = { state, code, client_nonce: nonce };
    return await sendJson("GET", `auth/${login.mount}/oidc/callback`, { query, namespace: login.namespace });
  } finally {
    popup.close();
  }
}

// web/start/pasted.ts
var INVISIBLE2 = /[\s\u00ad\u200b-\u200f\u2060\ufeff]+/g;
var LABEL = /^\W*(?:(?:Unseal|Recovery) )?Key(?: \d+)?:/i;
var KEY2 = /^(?:[\da-f]{64}|[\da-f]{66}|[a-z\d+/]{43}[a-z\d+/=])$/i;
function clean(text2) {
  return text2.replace(INVISIBLE2, "").replace(/^["']|["'],?$/g, "");
}
function keysIn(text2) {
  const whole = clean(text2.replace(LABEL, ""));
  const found = text2.split(/[\s"',]+/).filter((word) => KEY2.test(word));
  return KEY2.test(whole) || found.length === 0 ? [whole] : found;
}
function tokenIn(text2) {
  return clean(text2.replace(/^.*Root Token:/is, ""));
}

// web/start/methods.ts
var PASSWORD = [
  { name: "username", label: "User name", required: true, autocomplete: "username" },
  { name: "password", label: "Password", type: "password", required: true, autocomplete: "current-password" }
];
var ROLE = { name: "role", label: "Role", placeholder: "The default role" };
var CREDENTIALS = /* @__PURE__ */ new Map([
  ["token", [{ name: "token", label: "Token", type: "password", required: true }]],
  ["userpass", PASSWORD],
  ["ldap", PASSWORD],
  ["oidc", [ROLE]],
  ["github", [{ name: "token", label: "GitHub token", type: "password", required: true }]],
  ["jwt", [{ name: "jwt", label: "JWT", type: "password", required: true, argument: "@FILE" }, ROLE]],
  [
    "approle",
    [
      { name: "role_id", label: "Role ID", required: true },
      { name: "secret_id", label: "Secret ID", type: "password", argument: "@FILE" }
    ]
  ],
  ["cert", [{ name: "name", label: "Role", placeholder: "The first role that matches your certificate" }]]
]);
var trimSlashes = (path) => path.trim().replace(/^\/+|\/+$/g, "");
function commandOf({ type, mount, namespace: namespace2, values }) {
  const pairs = (CREDENTIALS.get(type) ?? []).map(({ name, type: kind, argument }) => {
    const value = kind === "password" ? argument : values[name]?.trim();
    return value && `${name}=${value}`;
  });
  const method = type === "token" ? [] : [`-method=${type}`, mount !== type && `-path=${mount}`];
  const files = type === "cert" ? ["-client-cert=cert.pem", "-client-key=key.pem"] : [];
  return rootCommand("login", namespace2 && `-namespace=${namespace2}`, ...method, ...files, ...pairs);
}
async function describe(token, namespace2) {
  try {
    const { data } = await sendJson("GET", "auth/token/lookup-self", { token, namespace: namespace2 });
    return {
      name: tokenTitle(data) || "token",
      namespace: trimSlashes(data.namespace_path ?? ""),
      entityId: data.entity_id
    };
  } catch (error) {
    if (hasStatus(error, 403)) return void 0;
    throw error;
  }
}
async function logInWithToken(token, namespace2) {
  const invalid = new Error(
    "The server does not accept this token. It may have expired, or belong to another cluster."
  );
  if (!token) throw invalid;
  const described = await describe(token, namespace2);
  if (!described) {
    await sendJson("GET", "sys/internal/ui/mounts", { token, namespace: namespace2 }).catch((error) => {
      throw isForbidden(error) || hasCode(error, "invalid_token") ? invalid : error;
    });
  }
  return { token, name: "token", namespace: namespace2, ...described, isOwn: false };
}
async function request({ type, mount, namespace: namespace2, values }, signal) {
  const typed = (name) => (name === "password" ? values[name] : values[name]?.trim()) ?? "";
  try {
    if (type === "oidc") return await logInWithBrowser({ mount, role: typed("role"), namespace: namespace2, signal });
    const { username, ...body } = Object.fromEntries(
      (CREDENTIALS.get(type) ?? []).map(({ name }) => [name, typed(name)])
    );
    return await sendJson("POST", `auth/${mount}/login${username ? `/${username}` : ""}`, { body, namespace: namespace2 });
  } catch (error) {
    if (!isForbidden(error)) throw error;
    throw new Error(
      "Permission denied. Check the path and the namespace. Repeated failed logins also lock a user out temporarily."
    );
  }
}
async function logIn(attempt, signal) {
  const { type, namespace: namespace2, values } = attempt;
  if (type === "token") return logInWithToken(tokenIn(values.token ?? ""), namespace2);
  const answer = await request(attempt, signal);
  return answer.auth?.mfa_requirement ?? userOf(answer, attempt);
}
async function userOf({ auth, warnings }, { mount, namespace: namespace2 }) {
  if (!auth?.client_token)
    throw new Error(warnings?.join("\n") || "The server did not return a token. Check the path.");
  const token = auth.client_token;
  const name = auth.metadata?.username ?? (await describe(token, namespace2).catch(() => void 0))?.name ?? mount;
  const id = crypto.getRandomValues(new Uint32Array(2)).join("-");
  return { token, namespace: namespace2, name, entityId: auth.entity_id, isOwn: true, id };
}

// web/start/token.ts
var RETRY_MS = 3e3;
var TICK_MS = 1e3;
var CHECK_MS = 6e4;
var EXPIRY_MARGIN_MS = 1500;
var PAUSE_MAX_MS = 864e5;
var pause = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));
var isInUse = (token) => session.value?.token === token && !session.value.isExpired;
function nextActivity() {
  const control = new AbortController();
  return new Promise((resolve) => {
    for (const type of ["keydown", "pointerdown", "wheel"]) {
      addEventListener(type, () => resolve(), { capture: true, passive: true, signal: control.signal });
    }
  }).finally(() => control.abort());
}
async function leaseOf({ token, namespace: namespace2 }, method, path) {
  while (isInUse(token)) {
    try {
      const answer = await sendJson(method, path, { token, namespace: namespace2 });
      return answer.auth ?? answer.data;
    } catch (error) {
      if (error instanceof ApiError && error.status >= 400 && error.status < 429) return void 0;
      await pause(RETRY_MS);
    }
  }
  return void 0;
}
async function keepAlive(user, expiry) {
  let activity = nextActivity();
  let lease = await leaseOf(user, "GET", "auth/token/lookup-self");
  while (lease) {
    const seconds = toNumber(lease.ttl ?? lease.lease_duration);
    if (seconds > 0) expiry.at = Date.now() + seconds * 1e3 + EXPIRY_MARGIN_MS;
    if (!lease.renewable || !(seconds > 1)) return;
    await Promise.all([activity, pause(Math.min(seconds * 500, PAUSE_MAX_MS))]);
    activity = nextActivity();
    lease = await leaseOf(user, "POST", "auth/token/renew-self");
  }
}
async function watchEnd(user, expiry) {
  let checkedAt = Date.now();
  while (isInUse(user.token)) {
    if (expiry.at !== void 0 && Date.now() >= expiry.at) {
      expiry.at = void 0;
      if (!await checkToken(user)) expire(user.token);
    } else if (!document.hidden && Date.now() >= checkedAt + CHECK_MS) {
      checkedAt = Date.now();
      await checkToken(user);
    }
    await pause(TICK_MS);
  }
}
var watched;
function watchToken() {
  const user = session.value?.isExpired ? void 0 : session.value;
  if (user && user.token !== watched) {
    const expiry = {};
    void keepAlive(user, expiry);
    void watchEnd(user, expiry);
  }
  watched = user?.token;
}
session.watch(watchToken);
watchToken();
async function logOut({ revokeDependents = false } = {}) {
  const user = session.value;
  session.set(void 0);
  if (!user?.isOwn || user.dependents && !revokeDependents) return;
  await send("POST", "auth/token/revoke-self", { token: user.token, namespace: user.namespace }).catch((error) => {
    if (user.isExpired && hasStatus(error, 403)) return;
    toast(`You are logged out, but the token was not revoked: ${messageOf(error)}`);
  });
}

// web/start/login.tsx
var TYPING_PAUSE_MS = 250;
var RETRY_MS2 = 2e3;
function useMounts(namespace2) {
  const last = _2(void 0);
  const { data, error, reload } = useLoad(
    async (signal) => {
      if (last.current) await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
      const options = { namespace: namespace2, signal };
      return (await sendJson("GET", "sys/internal/ui/mounts", options)).data.auth;
    },
    [namespace2]
  );
  y2(() => {
    const timer2 = error !== void 0 && !hasStatus(error, 404) ? setTimeout(reload, RETRY_MS2) : void 0;
    return () => clearTimeout(timer2);
  }, [error]);
  last.current = data ?? (error === void 0 ? last.current : {});
  return { mounts: last.current, error };
}
function enter(user, wanted) {
  const isWithin = (path2, parent) => !parent || `${path2}/`.startsWith(`${parent}/`);
  const { section, path, query, namespace: namespace2 } = route.value;
  const ns = [namespace2, wanted].find((it) => isWithin(it, wanted) && isWithin(it, user.namespace)) ?? user.namespace;
  if (session.value?.namespace !== user.namespace && ns !== namespace2) {
    go(link(path ? `${section}/${path}` : section, { ...Object.fromEntries(query), ns }), { replace: true });
  }
  session.set(user);
}
function Login() {
  const [typed, setTyped] = s2(session.value?.namespace ?? route.value.namespace);
  const namespace2 = trimSlashes(typed).replace(/^root$/, "");
  const { mounts, error } = useMounts(namespace2);
  const [isOpen, setOpen] = s2(false);
  if (hasCode(error, "dr_secondary")) return /* @__PURE__ */ a3(Secondary, {});
  if (!mounts) return /* @__PURE__ */ a3(Loading, {});
  const chooser = /* @__PURE__ */ a3("details", { open: isOpen, onToggle: (event) => setOpen(event.currentTarget.open), children: [
    /* @__PURE__ */ a3("summary", { children: [
      "Namespace: ",
      /* @__PURE__ */ a3(Name, { children: namespace2 || "root" })
    ] }),
    /* @__PURE__ */ a3(TextField, { label: "Namespace path", placeholder: "root", value: typed, onChange: setTyped })
  ] });
  const problem = error !== void 0 && /* @__PURE__ */ a3(Notice, { tone: "warning", children: /* @__PURE__ */ a3("span", { class: "message", children: messageOf(error) }) });
  return /* @__PURE__ */ a3(LoginForm, { namespace: namespace2, mounts, children: [
    chooser,
    problem
  ] });
}
function choicesOf(mounts) {
  const paths = Object.keys(mounts).filter((path) => path !== "token/");
  return [
    ...paths.map((path) => [path, trimSlashes(path)]),
    ["token", "Token"],
    ["other", "Other method"]
  ];
}
function LoginForm({ namespace: namespace2, mounts, children }) {
  const options = choicesOf(mounts);
  const [wanted, setWanted] = s2({});
  const choice = (options.find(([option2]) => option2 === wanted.choice) ?? options[0])?.[0] ?? "token";
  const [other, setOther] = s2({ type: "userpass", path: "" });
  const [values, setValues] = s2({});
  const [isKept, setKept] = s2(session.value?.isKept ?? false);
  const type = choice === "other" ? other.type : mounts[choice]?.type ?? "token";
  const mount = trimSlashes(choice === "other" ? other.path.replace(/^\/?auth\//, "") : choice) || type;
  d2(() => setValues({}), [choice, type]);
  const attempt = { type, mount, namespace: namespace2, values };
  const { action, cancel, secondStep } = useLogin(attempt, isKept);
  const fields = CREDENTIALS.get(type);
  const isAgain = session.value !== void 0;
  const isWaiting = action.isBusy && type === "oidc";
  const buttons = [
    isWaiting && /* @__PURE__ */ a3(Button, { onClick: cancel, children: "Cancel" }, "cancel"),
    isAgain && /* @__PURE__ */ a3(Button, { onClick: () => mayLeave() && logOut(), children: "Log out" }, "leave")
  ];
  const choose = (chosen) => {
    cancel();
    setWanted({ choice: chosen });
  };
  if (secondStep) return secondStep;
  return /* @__PURE__ */ a3(
    Panel,
    {
      title: isAgain ? "Log in again" : "Log in",
      intro: isAgain && `Your token has expired or was revoked.${session.value?.keepsPage ? " Your unsaved input returns if you log in as the same user." : ""}`,
      command: commandOf(attempt),
      children: [
        children,
        /* @__PURE__ */ a3(Choice, { label: "Method", options, value: choice, onChange: choose }),
        /* @__PURE__ */ a3("div", { class: "stack", ref: useFocus(wanted), children: [
          mounts[choice]?.description && /* @__PURE__ */ a3("p", { class: "muted", children: /* @__PURE__ */ a3(Prose, { children: mounts[choice].description }) }),
          fields ? /* @__PURE__ */ a3(Form, { action, submit: type === "oidc" ? "Log in with OIDC provider" : "Log in", actions: buttons, children: [
            choice === "other" && /* @__PURE__ */ a3(OtherMethod, { value: other, onChange: setOther }),
            fields.map(({ name, argument: _3, ...field2 }) => /* @__PURE__ */ a3(
              TextField,
              {
                ...field2,
                value: values[name] ?? "",
                onChange: (value) => setValues((last) => ({ ...last, [name]: value }))
              },
              name
            )),
            /* @__PURE__ */ a3(CheckField, { label: "Stay logged in when this tab reloads", value: isKept, onChange: setKept }),
            isWaiting && /* @__PURE__ */ a3(Notice, { children: "Continue in the provider's window." })
          ] }) : /* @__PURE__ */ a3(Notice, { children: "The UI does not support this auth method. Log in with the CLI, then enter the token here." })
        ] })
      ]
    }
  );
}
function useLogin(attempt, isKept) {
  const [requirement, setRequirement] = s2();
  const control = _2(void 0);
  const cancel = () => control.current?.abort();
  y2(() => cancel, []);
  const action = useAction(async () => {
    control.current = new AbortController();
    const { signal } = control.current;
    try {
      const user = await logIn(attempt, signal);
      if (signal.aborted) return;
      if ("mfa_request_id" in user) setRequirement(user);
      else enter({ ...user, isKept }, attempt.namespace);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }, [attempt.type, attempt.mount, attempt.namespace]);
  const secondStep = requirement && /* @__PURE__ */ a3(
    Challenge,
    {
      requirement,
      namespace: attempt.namespace,
      onAccepted: async (answer) => {
        const user = await userOf(answer, attempt);
        if (!control.current?.signal.aborted) enter({ ...user, isKept }, attempt.namespace);
      },
      onCancel: () => setRequirement(void 0)
    }
  );
  return { action, cancel, secondStep };
}
function OtherMethod({ value, onChange }) {
  const types = [...CREDENTIALS.keys()].filter((type) => type !== "token");
  return /* @__PURE__ */ a3("div", { class: "start-pair", children: [
    /* @__PURE__ */ a3(SelectField, { label: "Type", options: types, value: value.type, onChange: (type) => onChange({ ...value, type }) }),
    /* @__PURE__ */ a3(
      TextField,
      {
        label: "Path",
        placeholder: value.type,
        value: value.path,
        onChange: (path) => onChange({ ...value, path })
      }
    )
  ] });
}
function Secondary() {
  return /* @__PURE__ */ a3(Panel, { title: "This cluster is a DR secondary", command: "strongroom operator replication status", children: [
    /* @__PURE__ */ a3("p", { children: "It keeps a copy of its primary cluster for disaster recovery, and accepts no logins. Open the primary instead." }),
    /* @__PURE__ */ a3("p", { children: [
      "If the primary is lost, promote this cluster with ",
      /* @__PURE__ */ a3("code", { children: "strongroom operator replication promote" }),
      " and an operation token. This page then updates automatically."
    ] })
  ] });
}

// web/start/authorize.tsx
function authorizeTarget() {
  const pattern = /^vault\/(?:(.+)\/)?identity\/oidc\/provider\/([^/]+)\/authorize\/?$/;
  const [, namespace2 = "", provider] = pattern.exec(location.pathname.slice(uiUrl.pathname.length)) ?? [];
  const decode3 = (text2) => new URLSearchParams(`x=${text2.replaceAll("+", "%2B")}`).get("x") ?? "";
  return provider ? { namespace: decode3(namespace2), provider: decode3(provider) } : void 0;
}
async function decide({ namespace: namespace2, provider }, { token }, isNewLogin) {
  const query = Object.fromEntries(new URLSearchParams(location.search));
  if (isNewLogin && query.max_age === "0") query.max_age = "30";
  try {
    return await sendJson("GET", `identity/oidc/provider/${provider}/authorize`, { query, token, namespace: namespace2 });
  } catch (error) {
    if (error instanceof ApiError && isObject(error.body) && error.body.error) return error.body;
    if (hasStatus(error, 403)) return { error: "permission_denied", error_description: messageOf(error) };
    return { error_description: messageOf(error) };
  }
}
function leave({ redirect_uri = "", ...answer }) {
  const url = new URL(redirect_uri);
  for (const [name, value] of Object.entries(answer)) if (value) url.searchParams.set(name, value);
  location.replace(url);
}
function Authorize({ target }) {
  const user = useStore(session);
  const [decision, setDecision] = s2();
  const [isReady, setReady] = s2(false);
  const [earlier] = s2(user?.token);
  y2(() => {
    go(link("", { ns: target.namespace }), { replace: true });
    if ((new URLSearchParams(location.search).get("prompt") || "none") !== "none") session.set(void 0);
    setReady(true);
  }, []);
  y2(() => {
    if (!isReady || !user) return;
    void decide(target, user, user.token !== earlier).then(async (answer) => {
      const isStale = ["max_age_violation", "permission_denied"].includes(answer.error ?? "");
      if (isStale && user.token === earlier) return session.set(void 0);
      setDecision(answer);
      if (!user.isKept) await logOut();
      if (answer.redirect_uri && answer.error !== "access_denied") leave(answer);
    });
  }, [isReady, user?.token]);
  if (!decision) return isReady && !user ? /* @__PURE__ */ a3(Login, {}) : /* @__PURE__ */ a3(Loading, {});
  if (decision.redirect_uri && decision.error !== "access_denied") return /* @__PURE__ */ a3(Loading, {});
  const again = () => {
    setDecision(void 0);
    void logOut();
  };
  return /* @__PURE__ */ a3(Panel, { title: "You cannot log in to this application", children: [
    /* @__PURE__ */ a3(Notice, { tone: "bad", children: /* @__PURE__ */ a3("span", { class: "message", children: decision.error_description }) }),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { onClick: again, children: "Log in as another user" }),
      decision.redirect_uri && /* @__PURE__ */ a3(Button, { onClick: () => leave(decision), children: "Return to the application" })
    ] })
  ] });
}

// web/start/callback.tsx
function Callback() {
  y2(() => {
    const query = new URLSearchParams(location.search);
    history.replaceState(null, "", location.pathname);
    const answer = {
      source: "oidc-callback",
      state: query.get("state") ?? "",
      code: query.get("code") ?? void 0,
      error: query.get("error_description") ?? query.get("error") ?? void 0
    };
    const channel = new BroadcastChannel(CHANNEL);
    channel.onmessage = ({ data }) => {
      if (data.received === answer.state) close();
    };
    channel.postMessage(answer);
    return () => channel.close();
  }, []);
  return /* @__PURE__ */ a3(Panel, { title: "Return to the first tab", command: "strongroom login -method=oidc", children: [
    /* @__PURE__ */ a3("p", { children: "The login continues in the tab where you started it. If you have closed or reloaded that tab, log in again." }),
    /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(Button, { href: uiUrl.href, children: "Log in again" }) })
  ] });
}

// web/lib/download.ts
function download(name, content) {
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(typeof content === "string" ? new Blob([content]) : content);
  anchor.download = name;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), 6e4);
}

// web/start/keys.tsx
var setupIsHeld = new Store(false);
var newKeys = new Store(void 0);
function fileOf({ kind, keys, holders: holders2, rootToken }) {
  const lines = keys.map(
    (key, index) => `${kind} Key ${index + 1}${holders2[index] ? ` (${holders2[index]})` : ""}: ${key}`
  );
  return `${lines.join("\n")}

Initial Root Token: ${rootToken}
`;
}
function purposeOf({ kind, keys, threshold }) {
  const needed = keys.length === 1 ? "this key" : `${threshold === keys.length ? "all" : threshold} of these ${keys.length} keys`;
  return kind === "Unseal" ? `You need ${needed} after each restart. If they are lost, nobody can decrypt the data.` : `The node unseals itself. You need ${needed} to create a new root token or to change the seal.`;
}
function SaveKeys({ created }) {
  const [isSaved, setSaved] = s2(false);
  useUnsaved(true);
  const leave2 = useAction(async () => {
    await refreshStatus();
    setupIsHeld.set(false);
    newKeys.set(void 0);
  });
  const { kind, keys, holders: holders2, rootToken, isTokenEncrypted } = created;
  const rows = keys.map((key, index) => [
    holders2[index] ? `Key ${index + 1}, ${holders2[index]}` : `${kind} key ${index + 1}`,
    /* @__PURE__ */ a3(Masked, { value: key, what: `key ${index + 1}` }, key)
  ]);
  const isEncrypted = holders2.length > 0 || isTokenEncrypted;
  return /* @__PURE__ */ a3(
    Panel,
    {
      title: "Save the keys",
      intro: purposeOf(created),
      command: isEncrypted ? "base64 -d | gpg -d" : "strongroom operator init",
      children: [
        /* @__PURE__ */ a3(Notice, { tone: "warning", title: "These keys are shown only once", children: [
          keys.length > 1 ? "Give each key to a different person." : "Store the key away from this server.",
          isEncrypted && " Use the command below to decrypt the PGP-encrypted values."
        ] }),
        /* @__PURE__ */ a3(Facts, { facts: [...rows, ["Root token", /* @__PURE__ */ a3(Masked, { value: rootToken, what: "root token" }, "token")]] }),
        /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(Button, { icon: "download", onClick: () => download("strongroom-keys.txt", fileOf(created)), children: "Download all" }) }),
        /* @__PURE__ */ a3(Form, { action: leave2, submit: "Continue", disabled: !isSaved, children: /* @__PURE__ */ a3(CheckField, { label: "I have saved the keys and the root token", value: isSaved, onChange: setSaved }) })
      ]
    }
  );
}

// web/access/parent.tsx
function OwnExpiry() {
  const token = useLoad(readOwnToken, []).data;
  if (!token?.expire_time) return null;
  return /* @__PURE__ */ a3($, { children: [
    "Your token expires ",
    /* @__PURE__ */ a3(Time, { at: token.expire_time }),
    token.renewable && " unless it is renewed",
    "."
  ] });
}
function ParentNotice({ subject }) {
  return /* @__PURE__ */ a3(Notice, { children: [
    subject,
    " will stop working as soon as your own token expires or is revoked. ",
    /* @__PURE__ */ a3(OwnExpiry, {}),
    " ",
    session.value?.isOwn && "When you log out, you can choose whether to revoke your token."
  ] });
}

// web/lib/page-root.ts
var pageRoot = document.body.appendChild(document.createElement("div"));
var pageIsHidden = new Store(false);
session.watch(() => {
  const mustHide = session.value?.isExpired === true;
  if (mustHide) pageRoot.remove();
  else if (!pageRoot.isConnected) document.body.prepend(pageRoot);
  pageIsHidden.set(mustHide);
});

// web/parts/dialog.tsx
function Dialog({ title, onClose, wide, children }) {
  const element = _2(null);
  const isPageHidden = useStore(pageIsHidden);
  d2(() => {
    const dialog = element.current;
    if (!dialog?.isConnected) return;
    const opener = document.activeElement;
    dialog.showModal();
    dialog.querySelector("[autofocus], input, textarea, select")?.focus();
    return () => {
      dialog.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, [isPageHidden]);
  const cancel = (event) => {
    if (event.target !== element.current) return;
    event.preventDefault();
    onClose?.();
  };
  const reopen = () => {
    if (element.current?.isConnected && !element.current.open) element.current.showModal();
  };
  return /* @__PURE__ */ a3(
    "dialog",
    {
      ref: element,
      class: wide ? "wide" : void 0,
      "aria-label": visible(title),
      onCancel: cancel,
      onClose: reopen,
      children: [
        onClose && /* @__PURE__ */ a3("header", { class: "dialog-head", children: [
          /* @__PURE__ */ a3("h2", { children: /* @__PURE__ */ a3(Name, { children: title }) }),
          /* @__PURE__ */ a3(Button, { kind: "quiet", icon: "close", label: "Close", onClick: onClose })
        ] }),
        /* @__PURE__ */ a3("div", { class: "stack", children })
      ]
    }
  );
}
function ConfirmButton({ verb, label, icon, kind, ...question }) {
  const [isOpen, setOpen] = s2(false);
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Button, { icon, kind, risky: !question.harmless, label, onClick: () => setOpen(true), children: verb }),
    isOpen && /* @__PURE__ */ a3(ConfirmDialog, { ...question, verb, onClose: () => setOpen(false) })
  ] });
}
function ConfirmDialog(props) {
  const [typed, setTyped] = s2("");
  const bare3 = (text2) => visible(text2).replace(/[/…]$/, "");
  const { name } = props;
  const isConfirmed = name === void 0 || [typed, typed.trim()].some((it) => bare3(it) === bare3(name));
  const action = useAction(async () => {
    if (!isConfirmed) return;
    await props.onConfirm();
    props.onClose();
  });
  const close2 = () => {
    if (!action.isBusy) props.onClose();
  };
  const cancel = /* @__PURE__ */ a3(Button, { disabled: action.isBusy, onClick: close2, children: "Cancel" });
  return /* @__PURE__ */ a3(Dialog, { title: props.title, onClose: close2, children: /* @__PURE__ */ a3(Form, { action, submit: props.verb, danger: !props.harmless, disabled: !isConfirmed, actions: cancel, children: [
    name === void 0 ? /* @__PURE__ */ a3("div", { children: props.children }) : /* @__PURE__ */ a3("div", { class: "loss", children: props.children }),
    name !== void 0 && /* @__PURE__ */ a3(
      TextField,
      {
        label: "Type the name to confirm",
        help: /* @__PURE__ */ a3($, { children: [
          "The name is ",
          /* @__PURE__ */ a3("code", { children: bare3(name) })
        ] }),
        value: typed,
        onChange: setTyped
      }
    )
  ] }) });
}

// web/start/logout.tsx
function LogoutDialog({ user, onClose }) {
  return /* @__PURE__ */ a3(Dialog, { title: "Revoke what you created in this session?", onClose, children: [
    /* @__PURE__ */ a3("p", { children: "Logging out normally revokes your token. That also revokes any of these that are still valid:" }),
    /* @__PURE__ */ a3("ul", { children: Object.entries(user.dependents ?? {}).map(([source, number]) => /* @__PURE__ */ a3("li", { children: [
      /* @__PURE__ */ a3(Name, { children: source }),
      " (",
      number,
      ")"
    ] }, source)) }),
    /* @__PURE__ */ a3("p", { children: [
      "If you keep them, this browser discards your token without revoking it. They cannot outlive your token.",
      " ",
      /* @__PURE__ */ a3(OwnExpiry, {})
    ] }),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { kind: "primary", onClick: () => logOut(), children: "Log out and keep them" }),
      /* @__PURE__ */ a3(Button, { kind: "danger", onClick: () => logOut({ revokeDependents: true }), children: "Log out and revoke them" }),
      /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Cancel" })
    ] })
  ] });
}

// web/lib/capabilities.ts
async function loadCapabilities(paths, namespace2) {
  if (paths.length === 0) return () => false;
  try {
    const options = namespace2 === void 0 ? {} : { namespace: namespace2 };
    const { data } = await api.write("sys/capabilities-self", { paths }, options);
    const granted = new Map(Object.entries(data));
    return (path, ...needed) => {
      const given = granted.get(path) ?? [];
      return given.includes("root") || needed.every((capability) => given.includes(capability));
    };
  } catch (error) {
    if (hasStatus(error, 403)) return () => true;
    throw error;
  }
}
function useCan(paths, namespace2) {
  const { data, error } = useLoad(() => loadCapabilities(paths, namespace2), [paths, namespace2]);
  const can = (path, ...needed) => data?.(path, ...needed) ?? error !== void 0;
  return Object.assign(can, { isKnown: data !== void 0 || error !== void 0 });
}

// web/parts/table.tsx
function Table({ label, columns, rows, rowKey, pageSize = 50 }) {
  const [wanted, setPage] = s2(0);
  const pages = Math.max(1, Math.ceil(rows.length / pageSize));
  const page = Math.min(wanted, pages - 1);
  const shown = rows.slice(page * pageSize, (page + 1) * pageSize);
  const present = columns.filter((column) => column !== false);
  const [first, last, all] = [page * pageSize + 1, page * pageSize + shown.length, rows.length].map(
    (number) => number.toLocaleString("en")
  );
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("div", { class: "table-box", children: /* @__PURE__ */ a3("table", { "aria-label": label, children: [
      /* @__PURE__ */ a3("thead", { children: /* @__PURE__ */ a3("tr", { children: present.map(({ title, kind }) => /* @__PURE__ */ a3("th", { scope: "col", class: kind, children: /* @__PURE__ */ a3("span", { class: kind === "actions" ? "visually-hidden" : void 0, children: title }) }, title)) }) }),
      /* @__PURE__ */ a3("tbody", { children: shown.map((row) => /* @__PURE__ */ a3("tr", { children: present.map(({ title, kind, cell }) => /* @__PURE__ */ a3("td", { class: kind, children: cell(row) }, title)) }, rowKey(row))) })
    ] }) }),
    pages > 1 && /* @__PURE__ */ a3("div", { class: "pager", children: [
      /* @__PURE__ */ a3("span", { class: "muted", children: `${first}–${last} of ${all}` }),
      /* @__PURE__ */ a3(Button, { icon: "back", label: "Previous page", disabled: page === 0, onClick: () => setPage(page - 1) }),
      /* @__PURE__ */ a3(Button, { icon: "next", label: "Next page", disabled: page === pages - 1, onClick: () => setPage(page + 1) })
    ] })
  ] });
}

// web/start/namespaces.tsx
var SEARCH_FROM = 10;
async function loadChildren(parent, signal) {
  const [usable, listed] = await Promise.all([
    api.read("sys/internal/ui/namespaces", { signal }),
    api.list("sys/namespaces", { signal }).catch((error) => {
      if (isForbidden(error)) return void 0;
      throw error;
    })
  ]);
  const children = /* @__PURE__ */ new Map();
  for (const key of [...usable.keys ?? [], ...listed?.keys ?? []]) {
    const [name = "", below2] = key.split("/");
    const isLocked = listed?.key_info?.[`${name}/`]?.locked ?? false;
    const child = children.get(name) ?? { name, path: parent ? `${parent}/${name}` : name, isLocked, inside: 0 };
    children.set(name, { ...child, inside: child.inside + (below2 ? 1 : 0) });
  }
  return [...children.values()].sort((a4, b2) => a4.name.localeCompare(b2.name));
}
function ancestorsOf(namespace2) {
  const parts = namespace2 ? namespace2.split("/") : [];
  return parts.map((_3, depth) => ({ label: parts[depth - 1] ?? "root", ns: parts.slice(0, depth).join("/") })).filter(({ ns }) => ns.length >= (session.value?.namespace.length ?? 0)).map(({ label, ns }) => ({ label, href: link("namespaces", { ns }) }));
}
function Namespaces() {
  const { namespace: namespace2 } = useRoute();
  const loaded = useLoad((signal) => loadChildren(namespace2, signal), [namespace2]);
  const [isCreating, setCreating] = s2(false);
  const mayCreate = useCan(["sys/namespaces/new"], namespace2)("sys/namespaces/new", "update");
  const trail = ancestorsOf(namespace2);
  const parent = trail.at(-1);
  const actions = /* @__PURE__ */ a3($, { children: [
    parent && /* @__PURE__ */ a3(Button, { icon: "back", href: parent.href, children: [
      "Up to ",
      /* @__PURE__ */ a3(Name, { children: parent.label })
    ] }),
    mayCreate && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", onClick: () => setCreating(true), children: "New namespace" })
  ] });
  return /* @__PURE__ */ a3(
    Page,
    {
      title: namespace2 ? `Namespaces in ${namespace2.split("/").at(-1)}` : "Namespaces",
      trail,
      intro: "Each namespace has its own secrets, policies and auth methods.",
      actions,
      command: command("namespace list"),
      children: [
        /* @__PURE__ */ a3(Await, { loaded, children: (rows) => rows.length > 0 ? /* @__PURE__ */ a3(Children, { rows, onChange: loaded.reload }) : /* @__PURE__ */ a3(Empty, { icon: "layers", title: "No namespaces here", children: mayCreate ? "Create one for each team that manages its own secrets." : "Ask an administrator if you need one." }) }),
        isCreating && /* @__PURE__ */ a3(Create, { existing: loaded.data ?? [], onCreated: loaded.reload, onClose: () => setCreating(false) })
      ]
    }
  );
}
function Children({ rows, onChange }) {
  const search = useRoute().query.get("q") ?? "";
  const found = rows.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
  const columns = [
    {
      title: "Name",
      cell: ({ name, path, isLocked }) => /* @__PURE__ */ a3("span", { class: "row", children: [
        /* @__PURE__ */ a3("a", { href: link("secrets", { ns: path }), children: /* @__PURE__ */ a3(Name, { children: name }) }),
        isLocked && /* @__PURE__ */ a3(Badge, { tone: "warning", children: "Locked" })
      ] })
    },
    {
      title: "Contains",
      cell: ({ path, inside }) => inside > 0 ? /* @__PURE__ */ a3("a", { href: link("namespaces", { ns: path }), children: count(inside, "namespace") }) : /* @__PURE__ */ a3("span", { class: "muted", children: "–" })
    },
    {
      title: "Actions",
      kind: "actions",
      cell: (child) => child.inside === 0 && /* @__PURE__ */ a3(Delete, { child, onDeleted: onChange })
    }
  ];
  const filter = (q) => go(link("namespaces", { q }), { replace: true });
  return /* @__PURE__ */ a3($, { children: [
    (rows.length >= SEARCH_FROM || search) && /* @__PURE__ */ a3(SearchField, { label: "Find a namespace", value: search, onChange: filter }),
    found.length > 0 ? /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Table, { label: "Namespaces", columns, rows: found, rowKey: ({ name }) => name }) }) : /* @__PURE__ */ a3(Empty, { icon: "search", title: "No namespace matches", children: "Try a shorter part of the name." })
  ] });
}
function Delete({ child: { name }, onDeleted }) {
  const path = `sys/namespaces/${name}`;
  const can = useCan([path]);
  const remove2 = async () => {
    await api.remove(path);
    toast(`Deleted the namespace ${name}`);
    onDeleted();
  };
  if (!can(path, "delete")) return null;
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      kind: "quiet",
      verb: "Delete",
      name,
      label: `Delete ${name}`,
      title: `Delete the namespace ${name}?`,
      onConfirm: remove2,
      children: "This deletes all its secrets, policies and auth methods, and revokes its tokens and leases. This cannot be undone."
    }
  );
}
function Create({ existing, onCreated, onClose }) {
  const [typed, setTyped] = s2("");
  const action = useAction(async () => {
    const name = trimSlashes(typed);
    const stored = await api.read(`sys/namespaces/${name}`).catch(() => void 0);
    if (stored || existing.some((child) => child.name === name))
      throw new Error("A namespace with this name already exists.");
    await api.write(`sys/namespaces/${name}`);
    toast(`Created the namespace ${name}`);
    onCreated();
    onClose();
  });
  return /* @__PURE__ */ a3(Dialog, { title: "New namespace", onClose, children: /* @__PURE__ */ a3(Form, { action, submit: "Create", actions: /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Cancel" }), children: /* @__PURE__ */ a3(TextField, { label: "Name", help: "Letters, digits and - _ @ .", required: true, value: typed, onChange: setTyped }) }) });
}

// web/start/pgp.ts
var FILE_BYTES_MAX = 1 << 20;
var ARMOR = /-----BEGIN PGP PUBLIC KEY BLOCK-----([\s\S]*?)-----END PGP/g;
var PRIVATE_TAGS = /^[\x94-\x97\xc5]/;
async function readPgpKey(file) {
  const refuse = (reason) => new Error(`The file ${file.name} ${reason}`);
  if (file.size > FILE_BYTES_MAX) throw refuse("is too large for a PGP public key.");
  const content = Array.from(new Uint8Array(await file.arrayBuffer()), (byte) => String.fromCharCode(byte)).join("");
  const blocks = Array.from(content.matchAll(ARMOR), ([, block = ""]) => block);
  if (blocks.length > 1) throw refuse("contains several PGP keys. Export each key to its own file.");
  const lines = (blocks[0] ?? content).split("\n").filter((line) => !blocks[0] || !/^=....\s*$|:/.test(line));
  const packets = decode2(lines.join("")) ?? content;
  if (content.includes("PRIVATE KEY") || PRIVATE_TAGS.test(packets)) {
    throw refuse("contains a private key. Choose the public key, which gpg --export writes.");
  }
  if (!/^[\x98-\x9b\xc6]/.test(packets)) throw refuse("is not a PGP public key. Create it with gpg --export.");
  return btoa(packets);
}
function decode2(base642) {
  try {
    return atob(base642);
  } catch {
    return void 0;
  }
}

// web/start/initialize.tsx
var NO_ANSWER = "The server did not respond. Try again. If the server is initialized by then, its keys are lost: stop it, delete its new storage, and start again.";
async function requestOf(plan, isAuto) {
  const [shares, threshold] = [Number(plan.shares), Number(plan.threshold)];
  if (!(shares >= 1 && threshold >= 1 && threshold <= shares)) {
    throw new Error("The key threshold must be between 1 and the number of keys.");
  }
  if (plan.keyFiles.length > 0 && plan.keyFiles.length !== shares) {
    throw new Error(`Choose ${count(shares, "PGP file")}, one for each key. You have chosen ${plan.keyFiles.length}.`);
  }
  const pgpKeys = await Promise.all(plan.keyFiles.map(readPgpKey));
  const [root_token_pgp_key] = await Promise.all(plan.tokenFiles.map(readPgpKey));
  return isAuto ? { recovery_shares: shares, recovery_threshold: threshold, recovery_pgp_keys: pgpKeys, root_token_pgp_key } : { secret_shares: shares, secret_threshold: threshold, pgp_keys: pgpKeys, root_token_pgp_key };
}
async function initialize(plan, isAuto) {
  const body = await requestOf(plan, isAuto);
  setupIsHeld.set(true);
  const { signal } = new AbortController();
  const answer = await sendJson("POST", "sys/init", { body, signal }).catch((error) => {
    if (hasStatus(error, 0, 504)) throw new Error(NO_ANSWER);
    setupIsHeld.set(false);
    throw error;
  });
  newKeys.set({
    kind: isAuto ? "Recovery" : "Unseal",
    keys: answer.recovery_keys_base64 ?? answer.keys_base64,
    threshold: Number(plan.threshold),
    rootToken: answer.root_token,
    holders: plan.keyFiles.map(({ name }) => name),
    isTokenEncrypted: plan.tokenFiles.length > 0
  });
}
function commandOf2({ shares, threshold, keyFiles, tokenFiles }, isAuto) {
  const prefix = isAuto ? "-recovery" : "-key";
  const files = (flag, chosen) => chosen.length > 0 && `${flag}=${chosen.map(({ name }) => name).join(",")}`;
  return rootCommand(
    "operator init",
    `${prefix}-shares=${shares}`,
    `${prefix}-threshold=${threshold}`,
    files(isAuto ? "-recovery-pgp-keys" : "-pgp-keys", keyFiles),
    files("-root-token-pgp-key", tokenFiles)
  );
}
function Initialize({ seal, children }) {
  const [plan, setPlan] = s2({ shares: "5", threshold: "3", keyFiles: [], tokenFiles: [] });
  const change = (changed) => setPlan((last) => ({ ...last, ...changed }));
  const isAuto = seal.recovery_seal;
  const action = useAction(() => initialize(plan, isAuto));
  useUnsaved(action.isBusy);
  const intro = isAuto ? `The ${seal.type} seal unseals this server automatically. Recovery keys authorize operations such as generating a root token.` : "The unseal key is split into shares. The threshold is the number of shares required to unseal the server.";
  return /* @__PURE__ */ a3(Panel, { title: "Set up this server", intro, command: commandOf2(plan, isAuto), children: [
    children,
    /* @__PURE__ */ a3(Form, { action, submit: "Initialize", children: [
      /* @__PURE__ */ a3("div", { class: "start-pair", ref: useFocus(), children: [
        /* @__PURE__ */ a3(
          TextField,
          {
            label: isAuto ? "Recovery keys" : "Unseal keys",
            type: "number",
            required: true,
            value: plan.shares,
            onChange: (shares) => change({ shares })
          }
        ),
        /* @__PURE__ */ a3(
          TextField,
          {
            label: "Key threshold",
            type: "number",
            required: true,
            value: plan.threshold,
            onChange: (threshold) => change({ threshold })
          }
        )
      ] }),
      /* @__PURE__ */ a3("details", { children: [
        /* @__PURE__ */ a3("summary", { children: "Encrypt with PGP" }),
        /* @__PURE__ */ a3("div", { class: "stack", children: [
          /* @__PURE__ */ a3(FileField, { label: "Key holders' public keys", multiple: true, onChange: (keyFiles) => change({ keyFiles }) }),
          /* @__PURE__ */ a3(FileField, { label: "Public key for the root token", onChange: (tokenFiles) => change({ tokenFiles }) })
        ] })
      ] })
    ] })
  ] });
}
function FileField(props) {
  const change = (event) => props.onChange([...event.currentTarget.files ?? []]);
  return /* @__PURE__ */ a3(Field, { label: props.label, help: props.multiple && "One file for each key.", children: (control) => /* @__PURE__ */ a3("input", { ...control, type: "file", multiple: props.multiple, onChange: change }) });
}

// web/start/join.tsx
var PEM_FIELDS = [
  ["leader_ca_cert", "CA certificate", "-leader-ca-cert=@ca.pem"],
  ["leader_client_cert", "Client certificate", "-leader-client-cert=@cert.pem"],
  ["leader_client_key", "Client private key", "-leader-client-key=@key.pem"]
];
function Join({ children }) {
  const [address, setAddress] = s2("");
  const [tls, setTls] = s2({});
  const [isNonVoter, setNonVoter] = s2(false);
  const [retries, setRetries] = s2(false);
  const [result, setResult] = useResult([address, tls, isNonVoter, retries]);
  const leader = address.trim().replace(/\/ui(\/.*)?$|\/$/, "");
  const action = useAction(async () => {
    setResult(void 0);
    const given = Object.fromEntries(Object.entries(tls).filter(([, text2]) => text2.trim()));
    const body = { ...given, leader_api_addr: leader, non_voter: isNonVoter, retry: retries };
    setResult(await sendJson("POST", "sys/storage/raft/join", { body }));
    await refreshStatus();
  });
  const flags = [
    ...PEM_FIELDS.map(([name, , flag]) => tls[name] && flag),
    isNonVoter && "-non-voter",
    retries && "-retry"
  ];
  const bind = (name) => ({
    value: tls[name] ?? "",
    onChange: (value) => setTls((last) => ({ ...last, [name]: value }))
  });
  return /* @__PURE__ */ a3(
    Panel,
    {
      title: "Set up this server",
      intro: "This node will replicate an existing cluster's data and use that cluster's keys.",
      command: rootCommand("operator raft join", ...flags, leader || "ADDRESS"),
      children: [
        children,
        /* @__PURE__ */ a3(Form, { action, submit: "Join", children: [
          /* @__PURE__ */ a3("div", { ref: useFocus(), children: /* @__PURE__ */ a3(
            TextField,
            {
              label: "Leader API address",
              placeholder: "https://node-1.example.com:8200",
              required: true,
              value: address,
              onChange: setAddress
            }
          ) }),
          /* @__PURE__ */ a3("details", { children: [
            /* @__PURE__ */ a3("summary", { children: "TLS and more options" }),
            /* @__PURE__ */ a3("div", { class: "stack", children: [
              PEM_FIELDS.map(([name, label]) => /* @__PURE__ */ a3(TextField, { label, rows: 2, placeholder: "PEM", ...bind(name) }, name)),
              /* @__PURE__ */ a3(TextField, { label: "TLS server name", ...bind("leader_tls_servername") }),
              /* @__PURE__ */ a3(CheckField, { label: "Join as a non-voter", value: isNonVoter, onChange: setNonVoter }),
              /* @__PURE__ */ a3(CheckField, { label: "Retry until the cluster responds", value: retries, onChange: setRetries })
            ] })
          ] }),
          result && /* @__PURE__ */ a3(Notice, { tone: result.warnings ? "warning" : "info", children: /* @__PURE__ */ a3("span", { class: "message", children: result.warnings?.join("\n") ?? "The cluster has accepted this node." }) })
        ] })
      ]
    }
  );
}

// web/start/unseal.tsx
async function sendKeys(keys, name, migrate) {
  const [key, ...others] = keys;
  const answer = await sendJson("POST", "sys/unseal", { body: { key, migrate, seal: name } });
  return answer.progress > 0 && others.length > 0 ? sendKeys(others, name, migrate) : answer;
}
function introOf(seal) {
  if (seal.migration) return "The configuration has a new seal. Enter the current keys to migrate to it.";
  if (!seal.recovery_seal) return "Each key holder enters a key, here or on any other machine.";
  return `The ${seal.type} seal unseals this node automatically at startup. If an operator has sealed it, enter recovery keys.`;
}
function Unseal({ seal }) {
  const [text2, setText] = s2("");
  const [name, setName] = s2("");
  const [note, setNote] = s2();
  const [named, setNamed] = s2();
  const health = useLoad(() => sendJson("GET", "sys/seal-backend-status"), [], 2e3);
  const backends = health.data?.backends ?? [];
  const attempt = name ? named : seal;
  const migrates = seal.migration && !name;
  const action = useAction(async () => {
    setNote(void 0);
    setText("");
    setNamed(void 0);
    const answer = await sendKeys(keysIn(text2), name, migrates).finally(refreshStatus);
    if (name) setNamed(answer);
    if (answer.sealed && answer.progress === 0) setNote("The node has enough keys and is waiting for its cluster.");
    else if (answer.sealed && answer.progress === attempt?.progress) setNote("The node already has this key.");
  });
  const choose = (chosen) => {
    setName(chosen);
    setNote(void 0);
    setNamed(void 0);
  };
  const reset = async () => {
    await sendJson("POST", "sys/unseal", { body: { reset: true } });
    setNamed(void 0);
    setNote(void 0);
    await refreshStatus();
  };
  const startAgain = attempt && attempt.progress > 0 && /* @__PURE__ */ a3(ConfirmButton, { verb: "Start over", title: "Discard the entered keys?", onConfirm: reset, children: "All key holders must then enter their keys again." });
  const keyLabel = name || !(seal.recovery_seal || migrates) ? "Unseal key" : migrates ? "Current key" : "Recovery key";
  const command2 = rootCommand("operator unseal", migrates && "-migrate", name && `-seal=${name}`);
  return /* @__PURE__ */ a3(Panel, { title: "This node is sealed", intro: introOf(seal), command: command2, children: [
    backends.map((backend) => !backend.healthy && /* @__PURE__ */ a3(FailingSeal, { backend }, backend.name)),
    attempt && attempt.t > 0 && /* @__PURE__ */ a3(Progress, { attempt }),
    /* @__PURE__ */ a3("div", { ref: useFocus(seal.progress === 0), children: /* @__PURE__ */ a3(Form, { action, submit: migrates ? "Unseal and migrate" : "Unseal", actions: startAgain, children: [
      /* @__PURE__ */ a3(TextField, { label: keyLabel, type: "password", required: true, value: text2, onChange: setText }),
      backends.length > 1 && /* @__PURE__ */ a3(
        SelectField,
        {
          label: "Seal for this key",
          value: name,
          onChange: choose,
          options: [["", "The main seal"], ...backends.map((backend) => backend.name)]
        }
      ),
      note && /* @__PURE__ */ a3(Notice, { children: note })
    ] }) })
  ] });
}
function Progress({ attempt: { progress, t: t3 } }) {
  return /* @__PURE__ */ a3("div", { class: "start-progress", children: [
    /* @__PURE__ */ a3("div", { "aria-hidden": "true", children: Array.from({ length: t3 }, (_3, index) => /* @__PURE__ */ a3("span", { class: index < progress ? "entered" : void 0 }, index)) }),
    /* @__PURE__ */ a3("p", { role: "status", children: `${progress} of ${count(t3, "key")} entered` })
  ] });
}
function FailingSeal({ backend }) {
  const title = /* @__PURE__ */ a3($, { children: [
    "Waiting for the ",
    /* @__PURE__ */ a3(Name, { children: backend.name }),
    " seal"
  ] });
  return /* @__PURE__ */ a3(Notice, { tone: "warning", title, children: [
    "The seal started failing ",
    /* @__PURE__ */ a3(Time, { at: backend.unhealthy_since }),
    ". Check this node's log for the cause. The node keeps retrying, and recovery keys cannot replace the seal."
  ] });
}

// web/start/setup.tsx
function Setup() {
  const { seal, isReachable } = useStore(nodeStatus);
  const created = useStore(newKeys);
  const isHeld = useStore(setupIsHeld);
  if (created) return /* @__PURE__ */ a3(SaveKeys, { created });
  if (!seal) return null;
  if (seal.removed_from_cluster) return /* @__PURE__ */ a3(Removed, {});
  if (seal.witness) return /* @__PURE__ */ a3(Witness, {});
  return /* @__PURE__ */ a3($, { children: [
    seal.initialized && !isHeld ? /* @__PURE__ */ a3(Unseal, { seal }) : /* @__PURE__ */ a3(NewServer, { seal }),
    !isReachable && /* @__PURE__ */ a3("div", { class: "start-below", children: /* @__PURE__ */ a3(Notice, { tone: "warning", children: "This node is not responding. The page updates when the node is back." }) })
  ] });
}
function NewServer({ seal }) {
  const [way, setWay] = s2("new");
  const options = [
    ["new", "New cluster"],
    ["join", "Join a cluster"]
  ];
  const choice = seal.storage_placement === "clustered" && /* @__PURE__ */ a3(Choice, { label: "Cluster", options, value: way, onChange: setWay });
  return way === "join" ? /* @__PURE__ */ a3(Join, { children: choice }) : /* @__PURE__ */ a3(Initialize, { seal, children: choice });
}
function Witness() {
  return /* @__PURE__ */ a3(Panel, { title: "This node is a witness", command: "strongroom status", children: /* @__PURE__ */ a3("p", { children: "It votes in elections, but has no keys and always stays sealed. Open the address of another node." }) });
}
function Removed() {
  return /* @__PURE__ */ a3(Panel, { title: "This node was removed", command: "strongroom status", children: [
    /* @__PURE__ */ a3("p", { children: "It no longer belongs to its cluster, and its data is stale. Open the address of another node." }),
    /* @__PURE__ */ a3("p", { children: "To rejoin the cluster, stop the node, delete its data directory, and start it again." })
  ] });
}

// web/parts/list.tsx
var OFFERS_MAX = 12;
var ENTRY = /\s*"((?:[^"]|"")*)"\s*(?=,|$)|[^,]+/g;
function entriesOf(text2) {
  return [...text2.matchAll(ENTRY)].flatMap(([plain, quoted2]) => quoted2?.replaceAll('""', '"') ?? (plain.trim() || []));
}
function wordsOf(text2) {
  return text2.split(/[\s,]+/).filter(Boolean);
}
function Entry({ text: text2 }) {
  return /* @__PURE__ */ a3(Name, { children: /^$|^"|,/.test(text2) ? `"${text2.replaceAll('"', '""')}"` : text2 });
}
function Entries({ entries }) {
  if (entries.length === 0) return /* @__PURE__ */ a3("span", { class: "muted", children: "None" });
  const box = (entry, at) => [
    at > 0 && ", ",
    /* @__PURE__ */ a3("span", { class: "entry", children: typeof entry === "string" ? /* @__PURE__ */ a3(Entry, { text: entry }) : entry }, at)
  ];
  return /* @__PURE__ */ a3("span", { class: "entries", children: entries.map(box) });
}
function ListField(props) {
  const { value, onChange, offers = [], placeholder, required, split = entriesOf, ...labelled } = props;
  const element = _2(null);
  const [edit, setEdit] = s2({ settled: value, typed: "" });
  const joined = (first, added2) => [
    ...first,
    ...new Set(added2.filter((it) => !first.includes(it)))
  ];
  const isCurrent = JSON.stringify(joined(edit.settled, split(edit.typed))) === JSON.stringify(value);
  const { settled, typed } = isCurrent ? edit : { settled: value, typed: "" };
  const change = (entries, text2 = "") => {
    setEdit({ settled: entries, typed: text2 });
    onChange(joined(entries, split(text2)));
    element.current?.focus();
  };
  const press = (event) => {
    if (event.key !== "Enter" || event.isComposing || !typed) return;
    event.preventDefault();
    change(value);
  };
  const paste = (event) => {
    const lines = event.clipboardData?.getData("text/plain").split(/[\r\n]+/) ?? [];
    if (lines.length < 2) return;
    event.preventDefault();
    document.execCommand("insertText", false, lines.join(", "));
  };
  const added = split(typed);
  const hasSpace = added.some((it) => it.includes(" ") && !typed.includes(`"${it}"`));
  const filter = typed.trimEnd().endsWith(",") ? "" : (added.pop() ?? "").toLowerCase();
  const offered = offers.filter((name) => !value.includes(name) && name.toLowerCase().includes(filter));
  return /* @__PURE__ */ a3(Field, { ...labelled, remark: hasSpace ? "only commas separate entries" : void 0, children: (control) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(
      "input",
      {
        ...PRIVATE_INPUT,
        ...control,
        ref: element,
        required: required && value.length === 0,
        placeholder: value.length === 0 && placeholder || "Add entries, separated by commas",
        value: typed,
        onInput: (event) => change(settled, event.currentTarget.value),
        onKeyDown: press,
        onPaste: paste
      }
    ),
    /* @__PURE__ */ a3("div", { class: "list-entries", children: [
      value.map((text2, at) => /* @__PURE__ */ a3("span", { class: "entry", children: [
        /* @__PURE__ */ a3(Entry, { text: text2 }),
        /* @__PURE__ */ a3(
          Button,
          {
            kind: "quiet",
            icon: "close",
            label: `Remove ${visible(text2)}`,
            onClick: () => change(value.toSpliced(at, 1))
          }
        )
      ] }, at)),
      /* @__PURE__ */ a3(Offers, { names: offered, onPick: (name) => change(joined(settled, [...added, name])) })
    ] })
  ] }) });
}
function Offers({ names: names2, onPick }) {
  return /* @__PURE__ */ a3($, { children: [
    names2.slice(0, OFFERS_MAX).map((name) => /* @__PURE__ */ a3(Button, { icon: "plus", label: `Pick ${visible(name)}`, onClick: () => onPick(name), children: /* @__PURE__ */ a3(Name, { children: name }) }, name)),
    names2.length > OFFERS_MAX && /* @__PURE__ */ a3("span", { class: "muted", children: [
      "and ",
      names2.length - OFFERS_MAX,
      " more"
    ] })
  ] });
}

// web/kv/mount.ts
function apiPath(mount, endpoint2, path) {
  return mount.version === 2 ? `${mount.path}${endpoint2}/${path}` : mount.path + path;
}
function isFolder(path) {
  return path === "" || path.endsWith("/");
}
function folderOf(path) {
  return path.slice(0, path.lastIndexOf("/", path.length - 2) + 1);
}
function nameOf2(path) {
  return path.slice(folderOf(path).length).replace(/\/$/, "");
}
function pathProblem(path) {
  if (path === "") return "Enter a name.";
  if (path.endsWith("/")) return "A secret name cannot end in a slash.";
  if (path.split("/").some((part) => part === "" || part === "." || part === "..")) {
    return 'A path segment cannot be empty, "." or "..".';
  }
  return void 0;
}

// web/secrets/rules.ts
function parsePattern(text2) {
  const isGlob = text2.endsWith("*");
  return { parts: (isGlob ? text2.slice(0, -1) : text2).split("/"), isGlob };
}
function below(patterns, folder) {
  const names2 = folder.split("/").slice(0, -1);
  return patterns.flatMap((pattern) => {
    const { parts, isGlob } = pattern;
    for (const [at, name] of names2.entries()) {
      const part = parts[at];
      if (part === void 0) return [];
      if (isGlob && at === parts.length - 1) {
        return part === "+" || name.startsWith(part) ? [{ ...pattern, parts: [""] }] : [];
      }
      if (part !== "+" && part !== name) return [];
    }
    return [{ ...pattern, parts: parts.slice(names2.length) }];
  });
}
function rulesOfListing({ mount, rules: rules2 = [] }, folder) {
  const path = apiPath(mount, "metadata", folder).slice(mount.path.length);
  return below(rules2, path).filter(({ parts }) => ["", "+"].includes(parts.join("/")));
}
function mayTry(reach, capability, folder) {
  if (capability === "scan" && reach.mount.isCubbyhole) return false;
  if (!reach.rules) return true;
  return rulesOfListing(reach, folder).some((rule) => rule.capabilities.includes(capability));
}
function pageLimit(reach, folder) {
  return Math.min(...rulesOfListing(reach, folder).map((rule) => rule.pageLimit ?? Infinity));
}
function patternsIn({ mount, rules: rules2 = [] }, folder) {
  const endpoints = mount.version === 2 ? ["data/", "metadata/"] : [""];
  const found = endpoints.flatMap((endpoint2) => below(rules2, endpoint2 + folder));
  return found.flatMap(({ parts, isGlob, capabilities }) => {
    const lists = (name) => name === "list" || name === "scan";
    const namesFolder = !isGlob && parts.at(-1) !== "" && capabilities.every(lists);
    return parts.length === 0 ? [] : [{ parts: namesFolder ? [...parts, ""] : parts, isGlob }];
  });
}
function hintsIn(reach, folder) {
  const [names2, patterns] = [/* @__PURE__ */ new Set(), /* @__PURE__ */ new Set()];
  for (const { parts, isGlob } of patternsIn(reach, folder)) {
    const [first = "", ...rest] = parts;
    if (first === "+" || isGlob && rest.length === 0) {
      patterns.add(parts.join("/") + (isGlob ? "*" : ""));
    } else if (first !== "") {
      names2.add(rest.length > 0 ? `${first}/` : first);
    }
  }
  return { names: [...names2].sort(), patterns: [...patterns].sort() };
}
function startingPoints(reach, folder = "") {
  const { names: names2, patterns } = hintsIn(reach, folder);
  if (mayTry(reach, "list", folder) || patterns.length > 0 || names2.length === 0) return [folder];
  return names2.flatMap((name) => isFolder(name) ? startingPoints(reach, folder + name) : [folder + name]);
}
function mayCreateSome({ mount, rules: rules2 = [] }, folder) {
  return below(rules2, (mount.version === 2 ? "data/" : "") + folder).some(
    ({ parts, capabilities }) => parts.length === 1 && !["", "+"].includes(parts.join()) && capabilities.includes("create")
  );
}

// web/secrets/reach.ts
function unlessDenied(error) {
  if (!isForbidden(error)) throw error;
  return void 0;
}
async function tokenNamespace() {
  if (route.value.namespace === "") return "";
  const token = await api.read("auth/token/lookup-self").catch(unlessDenied);
  return (token ? token.namespace_path ?? "" : session.value?.namespace ?? "").replace(/\/$/, "");
}
function rulesOf(acl) {
  const read2 = (paths = {}, end = "") => Object.entries(paths).map(([path, { capabilities, pagination_limit }]) => ({
    ...parsePattern(path + end),
    capabilities,
    pageLimit: pagination_limit
  }));
  const all = [...read2(acl.exact_paths), ...read2(acl.glob_paths, "*"), ...read2(acl.wildcard_paths)];
  return all.filter(({ capabilities }) => capabilities.length > 0 && !capabilities.includes("deny"));
}
function kvMounts(mounts) {
  return Object.entries(mounts).flatMap(([path, { type, description = "", options }]) => {
    const isCubbyhole = type.endsWith("cubbyhole");
    if (!isCubbyhole && type !== "kv" && type !== "generic") return [];
    return [{ path, version: options?.version === "2" ? 2 : 1, isCubbyhole, description }];
  });
}
async function loadRules(folder = "") {
  const page = route.value.namespace;
  const namespace2 = await tokenNamespace();
  const prefix = `${page}/`.slice(namespace2.length).replace(/^\//, "");
  const acl = await api.read("sys/internal/ui/resultant-acl", { namespace: namespace2 }).catch(unlessDenied);
  return { rules: acl && !acl.root ? below(rulesOf(acl), prefix + folder) : void 0, isRoot: acl?.root === true };
}
async function loadReach() {
  const [{ secret }, { rules: rules2, isRoot }] = await Promise.all([
    api.read("sys/internal/ui/mounts"),
    loadRules()
  ]);
  return kvMounts(secret).sort((one, other) => Number(one.isCubbyhole) - Number(other.isCubbyhole)).map((mount) => ({ mount, rules: rules2 && below(rules2, mount.path), isRoot }));
}

// web/access/identity-api.ts
var KINDS = {
  entity: { section: "entities", title: "Entities", icon: "user" },
  group: { section: "groups", title: "Groups", icon: "group" }
};
var identityPath = (kind, id) => `identity/${kind}/id/${id}`;
var identityLink = (kind, id) => link(`${KINDS[kind].section}/id/${id}`);
var identityTrail = (kind) => [{ label: KINDS[kind].title, href: link(KINDS[kind].section) }];
function aliasesOf({ aliases: aliases2, alias }) {
  return aliases2 ?? (alias?.id ? [alias] : []);
}
function loginName({ name, mount_type, metadata }) {
  if (mount_type === "kubernetes" && metadata?.service_account_name) {
    return `${metadata.service_account_namespace}/${metadata.service_account_name}`;
  }
  return mount_type === "approle" && metadata?.role_name || name;
}
function loginLabel(alias) {
  return `${loginName(alias)} (${alias.mount_path?.replace(/^auth\/|\/$/g, "") || "disabled auth method"})`;
}
var isGenerated = (name) => /^(entity|group)[_-][\da-f]{8}([\da-f-]{28})?(\.\w+)?$/.test(name);
function displayName(identity) {
  return isGenerated(identity.name) && aliasesOf(identity).map(loginLabel).join(", ") || identity.name;
}
var isSameName = (one, other) => one.toLowerCase() === other.toLowerCase();
function readIdentity(kind, id) {
  return api.read(identityPath(kind, id));
}
async function listIdentities(kind) {
  const { keys, key_info } = await api.list(identityPath(kind, ""));
  const { compare } = new Intl.Collator("en", { numeric: true });
  const all = keys.map((id) => ({ id, name: id, ...key_info?.[id] }));
  const opaque = all.flatMap(aliasesOf).filter(({ mount_type }) => mount_type === "approle" || mount_type === "kubernetes");
  if (opaque.length > 0) {
    const details = await api.list(`identity/${kind}-alias/id/`).catch(unlessDenied);
    for (const alias of opaque) alias.metadata = details?.key_info?.[alias.id]?.metadata;
  }
  const named = all.map((identity) => ({ identity, name: displayName(identity) }));
  return named.sort((one, other) => compare(one.name, other.name)).map(({ identity }) => identity);
}
function listIfAllowed(kind) {
  return listIdentities(kind).catch((error) => isForbidden(error) ? [] : Promise.reject(error));
}
async function findByName(kind, name) {
  const listed = (await listIfAllowed(kind)).find((other) => isSameName(other.name, name));
  return listed ?? readByName(kind, name);
}
function readByName(kind, name) {
  return api.read(`identity/${kind}/name/${name}`).catch((error) => hasStatus(error, 400, 403, 404, 405) ? void 0 : Promise.reject(error));
}

// web/access/aliases.tsx
var TEXTS = {
  entity: {
    none: "No aliases. Add one to link a login to this entity.",
    help: "The username in the auth method. For AppRole, enter the role ID.",
    loss: "The next login with this name creates a new entity, without this entity's policies, groups and MFA keys."
  },
  group: {
    none: "No alias. Add the name that the auth method reports for this group.",
    help: "The group name that the auth method reports.",
    loss: "The group loses all its members."
  }
};
function describeMetadata({ metadata, custom_metadata }) {
  return [...Object.entries(metadata ?? {}), ...Object.entries(custom_metadata ?? {})].map(([key, value]) => /* @__PURE__ */ a3("div", { children: [
    /* @__PURE__ */ a3(Name, { children: key }),
    ": ",
    /* @__PURE__ */ a3(Name, { children: value })
  ] }, `${key}=${value}`));
}
function Aliases({ kind, owner, onChange }) {
  const [methods, setMethods] = s2();
  const start = useAction(async () => setMethods(await loadMethods()));
  const aliases2 = aliasesOf(owner);
  const create2 = `identity/${kind}-alias`;
  const pathOf = ({ id }) => `${create2}/id/${id}`;
  const can = useCan([create2, ...aliases2.map(pathOf)]);
  const remove2 = (alias) => can(pathOf(alias), "delete") && /* @__PURE__ */ a3(
    ConfirmButton,
    {
      verb: "Delete",
      name: loginName(alias),
      kind: "quiet",
      label: `Delete the alias ${visible(loginName(alias))}`,
      title: `Delete the alias ${loginName(alias)}?`,
      onConfirm: () => api.remove(pathOf(alias)).then(onChange),
      children: TEXTS[kind].loss
    }
  );
  const columns = [
    {
      title: "Name",
      cell: (alias) => /* @__PURE__ */ a3(Name, { children: loginName(alias) === alias.name ? alias.name : `${loginName(alias)} (${alias.name})` })
    },
    {
      title: "Auth method",
      cell: ({ mount_path }) => mount_path ? /* @__PURE__ */ a3(Name, { children: mount_path }) : /* @__PURE__ */ a3(Badge, { children: "Disabled" })
    },
    aliases2.some((alias) => describeMetadata(alias).length > 0) && {
      title: "Metadata",
      kind: "optional",
      cell: describeMetadata
    },
    { title: "Actions", kind: "actions", cell: remove2 }
  ];
  const add2 = can(create2, "update") && (kind === "entity" || aliases2.length === 0) && /* @__PURE__ */ a3(Button, { icon: "plus", busy: start.isBusy, onClick: start.run, children: "Add alias" });
  return /* @__PURE__ */ a3(Card, { flush: true, title: kind === "entity" ? "Aliases" : "Alias", actions: add2, children: [
    aliases2.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Aliases", rows: aliases2, rowKey: ({ id }) => id, columns }) : /* @__PURE__ */ a3("p", { class: "access-none", children: TEXTS[kind].none }),
    /* @__PURE__ */ a3(ErrorNotice, { error: start.error }),
    methods && /* @__PURE__ */ a3(AddAlias, { ...{ kind, owner, methods, onChange }, onClose: () => setMethods(void 0) })
  ] });
}
async function loadMethods() {
  const mounts = await api.read("sys/auth").catch(async () => (await api.read("sys/internal/ui/mounts")).auth);
  const methods = Object.entries(mounts ?? {}).map(([path, { accessor }]) => [
    accessor,
    visible(path)
  ]);
  return methods.sort(([, one], [, other]) => Number(one === "token/") - Number(other === "token/"));
}
function AddAlias(props) {
  const { kind, owner, methods, onChange, onClose } = props;
  const [name, setName] = s2("");
  const [chosen, setChosen] = s2();
  const hasChoice = methods.some(([, path2]) => path2 !== "token/");
  const accessor = chosen ?? (hasChoice ? methods[0]?.[0] : "") ?? "";
  const path = `identity/${kind}-alias`;
  const add2 = async () => {
    const isTaken = (alias) => alias.mount_accessor === accessor && isSameName(alias.name, name);
    const holder = (await listIfAllowed(kind)).find((other) => aliasesOf(other).some(isTaken));
    if (holder)
      throw new Error(`This alias belongs to the ${kind} ${visible(displayName(holder))}. Delete it there first.`);
    await api.write(path, { name, mount_accessor: accessor, canonical_id: owner.id });
    toast(`Added the alias ${name}`);
    onChange();
  };
  const help = "Your token cannot see any auth methods. Enable one, or enter its accessor.";
  return /* @__PURE__ */ a3(ConfirmDialog, { harmless: true, verb: "Add alias", title: "New alias", onConfirm: add2, onClose, children: /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3(TextField, { label: "Name", required: true, help: TEXTS[kind].help, value: name, onChange: setName }),
    hasChoice ? /* @__PURE__ */ a3(SelectField, { label: "Auth method", options: methods, value: accessor, onChange: setChosen }) : /* @__PURE__ */ a3(TextField, { label: "Auth method accessor", required: true, help, value: accessor, onChange: setChosen }),
    /* @__PURE__ */ a3(
      Command,
      {
        text: command(
          "write",
          path,
          `name=${name || "NAME"}`,
          `mount_accessor=${accessor || "ACCESSOR"}`,
          `canonical_id=${owner.id}`
        )
      }
    )
  ] }) });
}

// web/access/list.tsx
function List({ what, rows, rowKey, text: text2 = rowKey, filter, empty, ...table }) {
  const { section, path, query } = useRoute();
  const toUrl = (q) => go(link(path ? `${section}/${path}` : section, { ...Object.fromEntries(query), q }), { replace: true });
  const [wanted, setWanted] = filter ?? [query.get("q") ?? "", toUrl];
  const found = A2(() => {
    const part = wanted.trim().toLowerCase();
    return part ? rows.filter((row) => text2(row).toLowerCase().includes(part)) : rows;
  }, [rows, wanted, text2]);
  if (rows.length === 0) return /* @__PURE__ */ a3($, { children: empty });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("div", { class: "access-filter", children: /* @__PURE__ */ a3(SearchField, { label: `Filter ${what}`, value: wanted, onChange: setWanted }) }),
    /* @__PURE__ */ a3(Card, { flush: true, children: found.length > 0 ? /* @__PURE__ */ a3(Table, { label: what, rows: found, rowKey, ...table }, wanted) : /* @__PURE__ */ a3(Empty, { icon: "search", title: `No ${what} match`, children: "Change or clear the filter." }) })
  ] });
}
function Item({ icon, name, href, children }) {
  return /* @__PURE__ */ a3("span", { class: "access-item", children: [
    /* @__PURE__ */ a3(Icon, { name: icon }),
    /* @__PURE__ */ a3(NameLink, { name, href }),
    children
  ] });
}
function NameLink({ name, href }) {
  const text2 = /* @__PURE__ */ a3(Name, { children: name });
  return href ? /* @__PURE__ */ a3("a", { href, children: text2 }) : text2;
}

// web/access/policy-api.ts
var policyPath = (name) => `sys/policies/acl/${name}`;
var operand = (name) => name.startsWith("-") ? ["--", name] : [name];
async function readPolicy(name) {
  try {
    const { data, warnings } = await api.call("GET", policyPath(name));
    return { ...data, warnings: warnings ?? [] };
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    throw error;
  }
}
async function writePolicy(name, text2, base) {
  await api.write(policyPath(name), {
    policy: text2,
    cas: base ? base.version : -1,
    // The server resets these settings if a write omits them.
    expiration: base?.expiration,
    allow_slashes_in_identity_templates: base?.allow_slashes_in_identity_templates,
    allow_wildcards_in_identity_templates: base?.allow_wildcards_in_identity_templates
  });
}
var isConflict = (error) => hasCode(error, "cas_mismatch", "cas_required");
async function mayWriteSomePolicy() {
  const acl = await api.read("sys/internal/ui/resultant-acl");
  return Object.entries({ ...acl.glob_paths, ...acl.exact_paths }).some(
    ([path, rule]) => path.includes(policyPath("")) && rule.capabilities?.includes("update")
  );
}
function locateFault(error, text2) {
  if (!hasCode(error, "invalid_policy") || !error.line) return void 0;
  return { line: Math.min(error.line, text2.split("\n").length), message: error.message };
}

// web/access/facts.tsx
function Identifier(props) {
  return /* @__PURE__ */ a3("span", { class: "access-fit", children: /* @__PURE__ */ a3(Copyable, { ...props }) });
}
function PolicyLinks({
  names: names2,
  ns = route.value.namespace
}) {
  const all = names2 ?? [];
  const can = useCan(all.map(policyPath), ns);
  const item = (name) => /* @__PURE__ */ a3(NameLink, { name, href: can(policyPath(name), "read") && link(`policies/acl/${name}`, { ns }) });
  return /* @__PURE__ */ a3(Entries, { entries: all.map(item) });
}
function MetadataCard({ metadata }) {
  const pairs = Object.entries(metadata ?? {});
  if (pairs.length === 0) return null;
  return /* @__PURE__ */ a3(Card, { title: "Metadata", children: /* @__PURE__ */ a3(Facts, { facts: pairs.map(([key, value]) => [key, /* @__PURE__ */ a3(Value, { children: value }, key)]) }) });
}

// web/engines/mounts.ts
var ENGINES = {
  section: "engines",
  title: "Secrets engines",
  noun: "secrets engine",
  member: "secret",
  prefix: "",
  table: "sys/mounts",
  program: "secrets",
  needs: [],
  loss: "This deletes all its secrets, keys and settings, and revokes its leases."
};
var AUTH_METHODS = {
  section: "auth",
  title: "Auth methods",
  noun: "auth method",
  member: "auth",
  prefix: "auth/",
  table: "sys/auth",
  program: "auth",
  needs: ["sudo"],
  loss: "This deletes all its users, roles and settings, and revokes the tokens that it has issued."
};
async function loadMounts({ member, table }) {
  const mounts = (await loadCapabilities([table]))(table, "read") ? await api.read(table).catch(unlessDenied) : void 0;
  return Object.entries(mounts ?? (await api.read("sys/internal/ui/mounts"))[member] ?? {}).map(([name, mount]) => ({ ...mount, name })).filter(({ type }) => !/^(ns_)?(system|identity)$/.test(type));
}
function entryPath(kind, { name }) {
  return `${kind.table}/${name.slice(0, -1)}`;
}
function holdsSecrets({ type }) {
  return /^(kv|generic|(ns_)?cubbyhole)$/.test(type);
}
function isBuiltIn({ type }) {
  return /^(ns_)?(cubbyhole|token)$/.test(type);
}
function isTunable({ type }) {
  return !type.endsWith("cubbyhole");
}
function typeText({ type, options }) {
  return type === "kv" ? `kv ${options?.version ?? 1}` : type.replace(/^ns_/, "");
}

// web/mfa/api.ts
var METHODS = "identity/mfa/method/totp";
var ENFORCEMENTS = "identity/mfa/login-enforcement";
var titleOf = ({ name, issuer }) => name || issuer;
async function listAll(path) {
  const listed = await api.list(`${path}/`).catch(unlessDenied);
  return listed && Object.values(listed.key_info ?? {});
}
async function authMethods() {
  const mounts = await loadMounts(AUTH_METHODS);
  return new Map(mounts.flatMap(({ name, accessor }) => name === "token/" ? [] : [[accessor, name]]));
}

// web/forms/openapi.ts
function endpointsOf(document2) {
  const endpoints = /* @__PURE__ */ new Map();
  for (const [path, item] of Object.entries(document2.paths)) {
    const template = path.replace(/^\/|\/$/g, "");
    const endpoint2 = endpoints.get(template) ?? {
      template,
      description: item.description ?? "",
      parameters: (item.parameters ?? []).map(fromParameter),
      needsSudo: item["x-vault-sudo"] === true,
      needsNoToken: item["x-vault-unauthenticated"] === true,
      distinguishesCreate: item["x-vault-createSupported"] === true
    };
    const verbs = [
      [path.endsWith("/") ? "list" : "read", item.get],
      ["write", item.post],
      ["patch", item.patch],
      ["delete", item.delete]
    ];
    for (const [verb, object] of verbs) {
      if (object) endpoint2[verb] = operationOf(document2, object);
    }
    endpoints.set(template, endpoint2);
  }
  return [...endpoints.values()];
}
function operationOf(document2, object) {
  const query = (object.parameters ?? []).filter(({ name }) => name !== "list" && name !== "scan");
  return {
    input: propertiesOf(document2, object.requestBody) ?? query.map(fromParameter),
    output: propertiesOf(document2, object.responses?.["200"])
  };
}
function propertiesOf(document2, body) {
  const reference = Object.values(body?.content ?? {})[0]?.schema;
  const name = reference?.$ref?.split("/").pop();
  const object = name === void 0 ? reference : document2.components?.schemas?.[name];
  if (!object) return void 0;
  return Object.entries(object.properties ?? {}).map(([name2, schema]) => ({
    name: name2,
    schema: schema["x-vault-displayAttrs"]?.sensitive ? { ...schema, writeOnly: true } : schema,
    isRequired: object.required?.includes(name2) ?? false
  }));
}
function fromParameter({ name, description = "", required = false, schema }) {
  return { name, schema: { ...schema, description }, isRequired: required };
}
function isParameter(segment) {
  return segment.startsWith("{");
}
function fill(template, value) {
  return template.replace(/\{(\w+)\}/g, (_3, name) => value(name));
}

// web/forms/references.ts
var CurrentPlace = Q(void 0);
var REFERRING_FIELDS = /* @__PURE__ */ new Map([
  ["config", ["db_name"]],
  ["groups", ["groups"]],
  ["issuers", ["issuer_ref", "manual_chain", "allowed_issuers"]],
  ["keys", ["key_ref"]],
  ["role", ["role", "default_role"]],
  ["roles", ["role", "roles", "allowed_roles"]],
  ["static-roles", ["allowed_roles"]]
]);
async function loadKnown(list2, folder = `${list2}/`) {
  const listed = await api.list(`${list2}/`, { isQuiet: true }).catch(unlessDenied);
  const nameOf4 = (key) => listed?.key_info?.[key]?.issuer_name || listed?.key_info?.[key]?.key_name || key;
  if (listed) return { names: listed.keys.map(nameOf4), isComplete: true };
  const { rules: rules2 = [] } = await loadRules(folder);
  const exact = rules2.filter(({ parts, isGlob }) => parts[0] !== "+" && (!isGlob || parts.length > 1));
  return { names: exact.flatMap(({ parts }) => parts[0] || []), isComplete: false };
}
async function loadReferences({ name, loadNames: loadNames3 }, place) {
  if (loadNames3) return loadNames3();
  if (name === "password_policy") return (await loadKnown("sys/policies/password")).names;
  if (!place) return [];
  const sources = place.model.collections.filter(({ list: list2 }) => REFERRING_FIELDS.get(list2.template)?.includes(name));
  const known = await Promise.all(
    sources.map(({ list: list2, item }) => loadKnown(place.path + list2.template, place.path + fill(item.template, () => "")))
  );
  return known.flatMap(({ names: names2 }) => names2);
}
function useReferences(property) {
  const place = T2(CurrentPlace);
  const names2 = useLoad(async () => property && loadReferences(property, place), [property?.name, place?.path]).data;
  return names2?.length ? [...new Set(names2)] : void 0;
}

// web/access/fields.tsx
var SUGGESTIONS_MAX = 50;
function Suggestions({ id, names: names2, typed }) {
  const part = typed.toLowerCase();
  const shown = names2.filter((name) => name.toLowerCase().includes(part)).slice(0, SUGGESTIONS_MAX);
  return /* @__PURE__ */ a3("datalist", { id, children: shown.map((name) => /* @__PURE__ */ a3("option", { value: name }, name)) });
}
function NameField(props) {
  const { value, onChange, names: names2, ...labelled } = props;
  const id = j2();
  const input = (event) => onChange(event.currentTarget.value);
  return /* @__PURE__ */ a3(Field, { ...labelled, children: (control) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("input", { ...PRIVATE_INPUT, ...control, required: true, list: id, value, onInput: input }),
    /* @__PURE__ */ a3(Suggestions, { id, names: names2, typed: value })
  ] }) });
}
async function loadPolicies() {
  const known = await loadKnown("sys/policies/acl");
  if (known.isComplete) return known;
  const token = await readOwnToken().catch(unlessDenied);
  const names2 = /* @__PURE__ */ new Set([...known.names, ...token?.policies ?? [], ...token?.identity_policies ?? []]);
  return { ...known, names: [...names2].sort() };
}
function PoliciesField({
  help,
  label = "Policies",
  ...field2
}) {
  const known = useLoad(loadPolicies, []).data;
  const missing = known?.isComplete ? field2.value.filter((name) => !known.names.includes(name)) : [];
  const note = missing.length > 0 ? `These policies do not exist yet: ${missing.map(visible).join(", ")}.` : help;
  return /* @__PURE__ */ a3(
    ListField,
    {
      ...field2,
      label,
      help: note,
      offers: known?.names.filter((name) => name !== "root"),
      split: (text2) => entriesOf(text2.toLowerCase())
    }
  );
}
function toMetadata(pairs) {
  const filled = pairs.filter(([key, value]) => key || value);
  const keys = filled.map(([key]) => key);
  if (keys.includes("")) throw new Error("Each metadata value needs a key.");
  const twice = keys.find((key, at) => keys.indexOf(key) !== at);
  if (twice) throw new Error(`The metadata has the key "${visible(twice)}" twice.`);
  return Object.fromEntries(filled);
}
function MetadataField({ value, onChange }) {
  const rows = [...value, ["", ""]];
  const cell = (pair, at, side) => {
    const what = side ? "Value" : "Key";
    const input = (event) => {
      const changed = pair.with(side, event.currentTarget.value);
      onChange(value.toSpliced(at, 1, changed));
    };
    return /* @__PURE__ */ a3(
      "input",
      {
        ...PRIVATE_INPUT,
        "aria-label": `${what} ${at + 1}`,
        placeholder: what,
        value: pair[side],
        onInput: input
      }
    );
  };
  const remove2 = (at) => /* @__PURE__ */ a3(
    Button,
    {
      kind: "quiet",
      icon: "close",
      label: `Remove pair ${at + 1}`,
      disabled: at === value.length,
      onClick: () => onChange(value.toSpliced(at, 1))
    }
  );
  return /* @__PURE__ */ a3("fieldset", { children: [
    /* @__PURE__ */ a3("legend", { class: "access-legend", children: "Metadata" }),
    /* @__PURE__ */ a3("div", { class: "access-pairs", children: rows.map((pair, at) => [
      cell(pair, at, 0),
      cell(pair, at, 1),
      remove2(at),
      /* @__PURE__ */ a3(PairRemark, { pair }, at)
    ]) })
  ] });
}

// web/access/names.tsx
var READS_MAX = 20;
var CANDIDATES_SHOWN_MAX = 5;
var LOOKUP = "identity/lookup/entity";
var isUuid = (text2) => /^[\da-f-]{36}$/.test(text2);
async function loadNames(kind, ids) {
  if (ids.length === 0) return /* @__PURE__ */ new Map();
  const first = ids.slice(0, READS_MAX);
  const can = await loadCapabilities(["", ...first].map((id) => identityPath(kind, id)));
  const readable = first.filter((id) => can(identityPath(kind, id), "read"));
  const found = readable.length < ids.length && can(identityPath(kind, ""), "list") ? await listIfAllowed(kind) : await Promise.all(readable.map((id) => readIdentity(kind, id).catch(() => void 0)));
  return new Map(found.flatMap((identity) => identity ? [[identity.id, displayName(identity)]] : []));
}
function useNames(kind, ids) {
  const wanted = [...new Set(ids?.flatMap((id) => id || []))];
  const last = _2(/* @__PURE__ */ new Map());
  last.current = useLoad(() => loadNames(kind, wanted), [kind, wanted]).data ?? last.current;
  return last.current;
}
async function lookUpLogin(alias_name) {
  if (!(await loadCapabilities([LOOKUP]))(LOOKUP, "update")) return [];
  const lookUp2 = async (alias_mount_accessor) => (await api.write(LOOKUP, { alias_name, alias_mount_accessor }).catch(unlessDenied))?.data;
  return Promise.all([...(await authMethods()).keys()].map(lookUp2));
}
function hasName(identity, text2) {
  const logins = aliasesOf(identity).flatMap((alias) => [alias.name, loginName(alias), loginLabel(alias)]);
  return [identity.name, displayName(identity), ...logins].some((name) => isSameName(name, text2));
}
async function resolveIdentity(kind, typed) {
  const [text2, all] = [typed.trim(), await listIfAllowed(kind)];
  const byId = all.find(({ id }) => id === text2);
  if (byId) return byId;
  let found = all.filter((identity) => hasName(identity, text2));
  if (found.length === 0 && text2) {
    const others = [await readByName(kind, text2), ...kind === "entity" ? await lookUpLogin(text2) : []];
    found = [...new Map(others.flatMap((it) => it ? [[it.id, it]] : [])).values()];
  }
  if (found.length > 1) {
    const choices = found.slice(0, CANDIDATES_SHOWN_MAX).map((it) => `${visible(displayName(it))}: ${it.id}`);
    throw new Error(`More than one ${kind} matches. Enter the full name or the ID:
${choices.join("\n")}`);
  }
  if (found[0]) return found[0];
  if (isUuid(text2)) return { id: text2, name: text2 };
  const hint = kind === "entity" ? " Users get an entity at their first login." : "";
  throw new Error(
    `Your token cannot find any ${kind} named "${visible(text2)}". Check the name, or enter the ID.${hint}`
  );
}
function IdentityField({
  kind,
  ...field2
}) {
  const all = useLoad(() => listIfAllowed(kind), [kind]).data;
  const names2 = A2(
    () => [...new Set(all?.flatMap((it) => [displayName(it), ...aliasesOf(it).map(loginLabel)]))],
    [all]
  );
  const help = kind === "entity" ? "A username, AppRole role name, entity name or entity ID." : "A group name, alias or ID.";
  return /* @__PURE__ */ a3(NameField, { ...field2, help, names: names2 });
}

// web/access/members.tsx
var PAGE_SIZE = 20;
async function setMember(groupId, { kind, id }, isMember) {
  const field2 = `member_${kind}_ids`;
  const others = ((await readIdentity("group", groupId))[field2] ?? []).filter((other) => other !== id);
  await api.write(identityPath("group", groupId), { [field2]: isMember ? [...others, id] : others });
}
function membersOf(group, kind, names2) {
  const members = (group[`member_${kind}_ids`] ?? []).map((id) => ({ kind, id, name: names2.get(id) ?? id }));
  const { compare } = new Intl.Collator("en", { numeric: true });
  return members.sort((one, other) => compare(one.name, other.name));
}
function Members({ group, mayChange, onChange }) {
  const names2 = {
    entity: useNames("entity", group.member_entity_ids),
    group: useNames("group", group.member_group_ids)
  };
  const [isAdding, setAdding] = s2(false);
  const [wanted, setWanted] = s2("");
  const all = A2(
    () => [...membersOf(group, "group", names2.group), ...membersOf(group, "entity", names2.entity)],
    [group, names2.group, names2.entity]
  );
  const found = all.filter(({ name }) => name.toLowerCase().includes(wanted.toLowerCase()));
  const isEditable = mayChange && group.type === "internal";
  const item = ({ kind, id, name }) => /* @__PURE__ */ a3(Item, { icon: KINDS[kind].icon, name, href: identityLink(kind, id) });
  const columns = [
    { title: "Name", cell: item },
    { title: "Type", kind: "optional", cell: ({ kind }) => kind === "group" ? "Group" : "Entity" },
    isEditable && { title: "Actions", kind: "actions", cell: (member) => /* @__PURE__ */ a3(Remove, { ...{ group, member, onChange } }) }
  ];
  const actions = /* @__PURE__ */ a3($, { children: [
    (all.length > PAGE_SIZE || wanted) && /* @__PURE__ */ a3("span", { children: /* @__PURE__ */ a3(SearchField, { label: "Filter members", value: wanted, onChange: setWanted }) }),
    isEditable && /* @__PURE__ */ a3(Button, { icon: "plus", onClick: () => setAdding(true), children: "Add member" })
  ] });
  const none = group.type === "external" ? "No members. Users join when they log in and the auth method reports the alias." : "No members. Add entities or other groups.";
  return /* @__PURE__ */ a3(Card, { flush: true, title: "Members", actions, children: [
    found.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Members", rows: found, rowKey: ({ id }) => id, columns, pageSize: PAGE_SIZE }) : /* @__PURE__ */ a3("p", { class: "access-none", children: all.length > 0 ? "No members match. Change the filter." : none }),
    isAdding && /* @__PURE__ */ a3(AddMember, { group, onChange, onClose: () => setAdding(false) })
  ] });
}
function Remove({ group, member, onChange }) {
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      verb: "Remove",
      kind: "quiet",
      label: `Remove ${visible(member.name)}`,
      title: `Remove ${member.name} from the group?`,
      onConfirm: () => setMember(group.id, member, false).then(onChange),
      children: [
        "The ",
        member.kind,
        " immediately loses this group's policies, including deny rules."
      ]
    }
  );
}
function AddMember(props) {
  const [kind, setKind] = s2("entity");
  const [typed, setTyped] = s2("");
  const add2 = async () => {
    const member = await resolveIdentity(kind, typed);
    await setMember(props.group.id, { kind, id: member.id }, true);
    toast(`Added ${displayName(member)}`);
    props.onChange();
  };
  const kinds = [
    ["entity", "Entity"],
    ["group", "Group"]
  ];
  return /* @__PURE__ */ a3(ConfirmDialog, { harmless: true, verb: "Add member", title: "New member", onConfirm: add2, onClose: props.onClose, children: /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3(IdentityField, { label: "Name or ID", kind, value: typed, onChange: setTyped }),
    /* @__PURE__ */ a3(SelectField, { label: "Type", options: kinds, value: kind, onChange: setKind })
  ] }) });
}

// web/access/revoke-entity.tsx
var REVOKE_TOKENS = "auth/token/revoke-entity";
function RevokeTokens({ id, name }) {
  const revoke = async () => {
    let [after, revoked] = ["", 0];
    do {
      const { data } = await api.write(REVOKE_TOKENS, { entity: id, after }, { continues: after !== "" });
      revoked += data.tokens.length;
      after = data.next;
    } while (after !== "");
    toast(`Revoked ${count(revoked, "token")} of ${name}`);
  };
  return /* @__PURE__ */ a3(ConfirmButton, { verb: "Revoke tokens", title: `Revoke all tokens of ${name}?`, onConfirm: revoke, children: "This revokes the entity's service tokens, with their child tokens and leases. To block new logins too, disable the entity first. This cannot be undone." });
}

// web/access/identity.tsx
var LOSSES = {
  entity: "This deletes the entity's aliases and MFA keys, and its tokens stop working. The user can still log in, and gets a new entity. To block the user, disable the entity instead.",
  group: "All members immediately lose the group's policies, including deny rules."
};
function IdentityPage({ kind, id }) {
  const path = identityPath(kind, id);
  const loaded = useLoad(() => readIdentity(kind, id), [path]);
  const can = useCan(kind === "entity" ? [path, REVOKE_TOKENS] : [path]);
  return /* @__PURE__ */ a3(
    Page,
    {
      title: loaded.data ? displayName(loaded.data) : kind === "entity" ? "Entity" : "Group",
      trail: identityTrail(kind),
      actions: loaded.data && /* @__PURE__ */ a3(Actions, { kind, identity: loaded.data, can }),
      command: command("read", path),
      children: /* @__PURE__ */ a3(Await, { loaded, children: (identity) => /* @__PURE__ */ a3($, { children: [
        identity.disabled && /* @__PURE__ */ a3(Notice, { tone: "warning", title: "This entity is disabled", children: "The entity's tokens and logins are rejected." }),
        /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(IdentityFacts, { kind, identity }) }),
        identity.type !== "internal" && /* @__PURE__ */ a3(Aliases, { kind, owner: identity, onChange: loaded.reload }),
        kind === "group" && /* @__PURE__ */ a3(Members, { group: identity, mayChange: can(path, "update"), onChange: loaded.reload }),
        /* @__PURE__ */ a3(MetadataCard, { metadata: identity.metadata })
      ] }) })
    }
  );
}
function IdentityFacts({ kind, identity }) {
  const direct = identity.direct_group_ids ?? identity.parent_group_ids ?? [];
  const names2 = useNames("group", [...direct, ...identity.inherited_group_ids ?? []]);
  const groups = (ids) => /* @__PURE__ */ a3(
    Entries,
    {
      entries: (ids ?? []).map((id) => /* @__PURE__ */ a3(NameLink, { name: names2.get(id) ?? id, href: names2.has(id) && identityLink("group", id) }, id))
    }
  );
  return /* @__PURE__ */ a3(
    Facts,
    {
      facts: [
        kind === "group" && ["Type", identity.type === "external" ? "External" : "Internal"],
        ["Policies", /* @__PURE__ */ a3(PolicyLinks, { names: identity.policies }, "policies")],
        ["Member of", groups(direct)],
        !!identity.inherited_group_ids?.length && ["Indirect member of", groups(identity.inherited_group_ids)],
        ["Created", /* @__PURE__ */ a3(Time, { at: identity.creation_time }, "created")],
        ["Updated", /* @__PURE__ */ a3(Time, { at: identity.last_update_time }, "changed")],
        displayName(identity) !== identity.name && [
          "Generated name",
          /* @__PURE__ */ a3(Identifier, { value: identity.name, what: "name" }, "name")
        ],
        ["ID", /* @__PURE__ */ a3(Identifier, { value: identity.id, what: "ID" }, "id")]
      ]
    }
  );
}
function Actions({ kind, identity, can }) {
  const [id, name] = [identity.id, displayName(identity)];
  const [path, { section }] = [identityPath(kind, id), KINDS[kind]];
  const remove2 = async () => {
    await api.remove(path);
    toast(`Deleted the ${kind} ${name}`);
    go(link(section));
  };
  return /* @__PURE__ */ a3($, { children: [
    can(path, "update") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "edit", href: link(`${section}/edit/${id}`), children: "Edit" }),
    kind === "entity" && /* @__PURE__ */ a3(Button, { href: link("policies/explain", { for: "entity", name: id }), children: "Explain a request" }),
    kind === "entity" && can(REVOKE_TOKENS, "update", "sudo") && /* @__PURE__ */ a3(RevokeTokens, { id, name }),
    can(path, "delete") && /* @__PURE__ */ a3(ConfirmButton, { verb: "Delete", icon: "trash", name, title: `Delete the ${kind} ${name}?`, onConfirm: remove2, children: [
      LOSSES[kind],
      " This cannot be undone."
    ] })
  ] });
}

// web/parts/finish.ts
function useFinish(values) {
  const [latest2, page] = [_2(values), route.value];
  latest2.current = values;
  return (message, next) => {
    const isCurrent = JSON.stringify(latest2.current) === JSON.stringify(values);
    toast(isCurrent ? message : `${message}. Your latest edit is not saved yet.`);
    if (isCurrent && next && route.value === page) go(next);
    return isCurrent;
  };
}

// web/access/identity-form.tsx
var TYPES = [
  ["internal", "Internal: you choose the members"],
  ["external", "External: an auth method reports the members"]
];
function valuesOf(stored) {
  return {
    name: stored?.name ?? "",
    policies: stored?.policies ?? [],
    metadata: Object.entries(stored?.metadata ?? {}),
    disabled: stored?.disabled ?? false,
    type: stored?.type ?? "internal"
  };
}
function changes(before, after) {
  const keys = Object.keys(after);
  return Object.fromEntries(
    keys.filter((key) => JSON.stringify(before[key]) !== JSON.stringify(after[key])).map((key) => [key, after[key]])
  );
}
function toCommand(path, { policies, metadata, ...plain }) {
  const words = [
    ...Object.entries(plain).map(([key, value]) => `${key}=${value}`),
    ...(policies?.length === 0 ? [""] : policies ?? []).map((policy) => `policies=${policy}`),
    ...(metadata ?? []).map(([key, value]) => key && `metadata=${key}=${value}`)
  ].filter(Boolean);
  return command("write", path, ...words.length > 0 ? words : ["name=NAME"]);
}
async function save(kind, changed, id) {
  const body = { ...changed, metadata: changed.metadata && toMetadata(changed.metadata) };
  if (id) return api.write(identityPath(kind, id), body).then(() => id);
  if (await findByName(kind, changed.name ?? ""))
    throw new Error(`This name belongs to another ${kind}. Choose another name.`);
  const { data } = await api.write(`identity/${kind}`, body);
  if (!data) throw new Error(`This name belongs to an existing ${kind}. The server has saved your values there.`);
  return data.id;
}
function EditIdentity({ kind, id }) {
  const loaded = useLoad(() => readIdentity(kind, id), [kind, id]);
  if (loaded.data) return /* @__PURE__ */ a3(IdentityForm, { kind, stored: loaded.data });
  return /* @__PURE__ */ a3(Page, { title: `Edit ${kind}`, trail: identityTrail(kind), children: /* @__PURE__ */ a3(Await, { loaded, children: () => null }) });
}
function IdentityForm({ kind, stored }) {
  const [before, setBefore] = s2(valuesOf(stored));
  const [id, setId] = s2(stored?.id);
  const [values, setValues] = s2(before);
  const changed = changes(before, values);
  const isChanged = Object.keys(changed).length > 0;
  useUnsaved(isChanged);
  const finish = useFinish(values);
  const action = useAction(async () => {
    const saved2 = await save(kind, changed, id);
    const name = displayName({ ...stored, id: saved2, name: values.name });
    if (finish(`${id ? "Saved" : "Created"} the ${kind} ${name}`, identityLink(kind, saved2))) return;
    setId(saved2);
    setBefore(values);
  });
  const bind = (key) => ({
    value: values[key],
    onChange: (value) => setValues({ ...values, [key]: value })
  });
  const back = stored ? identityLink(kind, stored.id) : link(KINDS[kind].section);
  const trail = [...identityTrail(kind), ...stored ? [{ label: displayName(stored), href: back }] : []];
  const path = id ? identityPath(kind, id) : `identity/${kind}`;
  const help = `${kind === "entity" ? "The entity's tokens" : "All members"} get these policies immediately.`;
  return /* @__PURE__ */ a3(Page, { title: `${stored ? "Edit" : "New"} ${kind}`, trail, command: toCommand(path, changed), children: /* @__PURE__ */ a3("div", { class: "access-form", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
    Form,
    {
      action,
      submit: `${id ? "Save" : "Create"} ${kind}`,
      disabled: stored && !isChanged,
      actions: /* @__PURE__ */ a3(Button, { href: back, children: "Cancel" }),
      children: [
        /* @__PURE__ */ a3(TextField, { label: "Name", required: true, ...bind("name") }),
        kind === "group" && !id && /* @__PURE__ */ a3(
          SelectField,
          {
            label: "Type",
            options: TYPES,
            help: "You cannot change the type later.",
            ...bind("type")
          }
        ),
        /* @__PURE__ */ a3(PoliciesField, { help, ...bind("policies") }),
        /* @__PURE__ */ a3(MetadataField, { ...bind("metadata") }),
        kind === "entity" && /* @__PURE__ */ a3(
          CheckField,
          {
            label: "Disabled",
            help: "The entity's tokens and logins are rejected until you enable it again.",
            ...bind("disabled")
          }
        )
      ]
    }
  ) }) }) });
}

// web/access/identities.tsx
var TEXTS2 = {
  entity: {
    intro: "People and applications, and the logins (aliases) that belong to them.",
    empty: "A user's first login creates an entity. You can also create one in advance and assign policies to it."
  },
  group: {
    intro: "Members inherit the policies of their groups.",
    empty: "Create a group to give the same policies to several entities."
  }
};
var EntitiesPage = () => /* @__PURE__ */ a3(Section, { kind: "entity" });
var GroupsPage = () => /* @__PURE__ */ a3(Section, { kind: "group" });
function Section({ kind }) {
  const [view, id] = useRoute().path.split("/");
  if (view === "new") return /* @__PURE__ */ a3(IdentityForm, { kind });
  if (view === "id" && id) return /* @__PURE__ */ a3(IdentityPage, { kind, id }, id);
  if (view === "edit" && id) return /* @__PURE__ */ a3(EditIdentity, { kind, id }, id);
  return /* @__PURE__ */ a3(IdentityList, { kind });
}
var searchText = (row) => [row.name, row.id, ...aliasesOf(row).flatMap((alias) => [alias.name, loginLabel(alias)])].join("\n");
function aliases(row) {
  return aliasesOf(row).map((alias) => /* @__PURE__ */ a3("div", { children: [
    /* @__PURE__ */ a3(Name, { children: loginName(alias) }),
    " ",
    /* @__PURE__ */ a3("span", { class: "muted", children: [
      "in ",
      /* @__PURE__ */ a3(Name, { children: alias.mount_path || "a disabled auth method" })
    ] })
  ] }, alias.id));
}
function IdentityList({ kind }) {
  const { section, title, icon } = KINDS[kind];
  const loaded = useLoad(() => listIdentities(kind), [kind]);
  const create2 = useCan([`identity/${kind}`])(`identity/${kind}`, "update") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: link(`${section}/new`), children: [
    "New ",
    kind
  ] });
  const columns = [
    { title: "Name", cell: (row) => /* @__PURE__ */ a3(Item, { icon, name: displayName(row), href: identityLink(kind, row.id) }) },
    kind === "group" && { title: "Entities", cell: (row) => (row.num_member_entities ?? 0).toLocaleString("en") },
    { title: kind === "group" ? "Alias" : "Aliases", kind: kind === "group" ? "optional" : void 0, cell: aliases }
  ];
  const empty = /* @__PURE__ */ a3(Empty, { icon, title: `No ${section} yet`, children: TEXTS2[kind].empty });
  return /* @__PURE__ */ a3(Page, { title, intro: TEXTS2[kind].intro, actions: create2, command: command("list", `identity/${kind}/name`), children: /* @__PURE__ */ a3(Await, { loaded, children: (rows) => /* @__PURE__ */ a3(List, { what: section, rows, rowKey: ({ id }) => id, text: searchText, columns, empty }) }) });
}

// web/access/renew.tsx
function RenewButton({ what, path, namespace: namespace2 = route.value.namespace, body, onRenewed }) {
  const [isOpen, setOpen] = s2(false);
  const [increment, setIncrement] = s2("");
  const renew = async () => {
    const answer = await api.write(path, { ...body, increment: increment.trim() || void 0 }, { namespace: namespace2 });
    const seconds = toNumber(answer.auth?.lease_duration ?? answer.lease_duration);
    toast(`Renewed for ${duration(seconds)}`);
    onRenewed();
  };
  const help = "Counted from now, such as 30m or 24h. Leave empty for the default TTL. The server may grant less.";
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Button, { icon: "clock", onClick: () => setOpen(true), children: "Renew" }),
    isOpen && /* @__PURE__ */ a3(
      ConfirmDialog,
      {
        harmless: true,
        verb: "Renew",
        title: `Renew the ${what}`,
        onConfirm: renew,
        onClose: () => setOpen(false),
        children: /* @__PURE__ */ a3(TextField, { label: "New TTL", value: increment, onChange: setIncrement, help })
      }
    )
  ] });
}

// web/access/lease.tsx
async function readLease(id) {
  return (await api.write("sys/leases/lookup", { lease_id: id })).data;
}
function leaseTrail(path) {
  const folders = path.replace(/\/$/, "").split("/").slice(0, -1);
  const links = folders.map((label, at) => ({ label, href: link(`leases/${folders.slice(0, at + 1).join("/")}/`) }));
  return [{ label: "Leases", href: link("leases") }, ...links];
}
var openParent = (path) => go(leaseTrail(path).at(-1)?.href ?? link("leases"));
var isOfToken = (path) => path.startsWith("auth/");
function LeasePage({ id }) {
  const loaded = useLoad(() => readLease(id), [id]);
  return /* @__PURE__ */ a3(
    Page,
    {
      title: isOfToken(id) ? "Token lease" : "Lease",
      trail: leaseTrail(id),
      actions: loaded.data && /* @__PURE__ */ a3(Actions2, { lease: loaded.data, onRenewed: loaded.reload }),
      command: command("lease lookup", ...operand(id)),
      children: /* @__PURE__ */ a3(Await, { loaded, children: (lease) => /* @__PURE__ */ a3(Details, { lease }) })
    }
  );
}
function Details({ lease }) {
  const renewal = isOfToken(lease.id) ? "Yes, by renewing the token" : "Yes";
  return /* @__PURE__ */ a3($, { children: [
    lease.revoke_error && /* @__PURE__ */ a3(Notice, { tone: "bad", title: "Revocation failed", children: [
      /* @__PURE__ */ a3("span", { class: "message", children: lease.revoke_error }),
      "The secret may still work. Fix the cause, then revoke the lease again."
    ] }),
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          ["Expires", /* @__PURE__ */ a3(Time, { at: lease.expire_time }, "end")],
          ["Issued", /* @__PURE__ */ a3(Time, { at: lease.issue_time }, "start")],
          !!lease.last_renewal && ["Renewed", /* @__PURE__ */ a3(Time, { at: lease.last_renewal }, "renewal")],
          ["Renewable", lease.renewable ? renewal : "No"],
          ["ID", /* @__PURE__ */ a3(Identifier, { value: lease.id, what: "ID" }, "id")]
        ]
      }
    ) })
  ] });
}
function Actions2({ lease: { id, renewable }, onRenewed }) {
  const paths = (verb) => [`sys/leases/${verb}`, `sys/leases/${verb}/${id}`];
  const can = useCan([...paths("renew"), ...paths("revoke")]);
  const [renew, revoke] = ["renew", "revoke"].map((verb) => paths(verb).find((path) => can(path, "update")));
  const body = (path) => path.endsWith(id) ? {} : { lease_id: id };
  const end = async (path) => {
    const { warnings } = await api.write(path, body(path));
    if (!warnings?.length) toast("Revoked the lease");
    openParent(id);
  };
  return /* @__PURE__ */ a3($, { children: [
    renew && renewable && !isOfToken(id) && /* @__PURE__ */ a3(RenewButton, { what: "lease", path: renew, body: body(renew), onRenewed }),
    revoke && /* @__PURE__ */ a3(ConfirmButton, { verb: "Revoke", icon: "trash", title: "Revoke this lease?", onConfirm: () => end(revoke), children: [
      isOfToken(id) ? "This revokes the token, its child tokens and their leases." : "The credentials will stop working.",
      " ",
      "This cannot be undone."
    ] })
  ] });
}
function RevokePrefix({ prefix }) {
  const name = prefix.replace(/\/$/, "");
  const [gentle, forced] = [`sys/leases/revoke-prefix/${name}`, `sys/leases/revoke-force/${name}`];
  const can = useCan([gentle, forced]);
  const [isForced, setForced] = s2(false);
  if (!can(gentle, "update", "sudo")) return null;
  const revoke = async () => {
    const { warnings } = await api.write(isForced ? forced : gentle);
    if (!warnings?.length) toast(`Revoked the leases below ${prefix}`);
    openParent(prefix);
  };
  const loss = isOfToken(prefix) ? "It revokes their tokens, possibly including yours, with all child tokens and leases." : "Their credentials will stop working.";
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      verb: "Revoke all",
      icon: "trash",
      name,
      title: `Revoke all leases below ${prefix}?`,
      onConfirm: revoke,
      children: /* @__PURE__ */ a3("div", { class: "stack", children: [
        /* @__PURE__ */ a3("p", { children: [
          "This includes leases hidden by the filter. ",
          loss,
          " This cannot be undone."
        ] }),
        can(forced, "update", "sudo") && /* @__PURE__ */ a3(
          CheckField,
          {
            label: "Force",
            help: "Deletes a lease even if its secret cannot be revoked. That secret may keep working.",
            value: isForced,
            onChange: setForced
          }
        ),
        /* @__PURE__ */ a3(Command, { text: command("lease revoke", isForced ? "-force" : "-sync", "-prefix", ...operand(name)) })
      ] })
    }
  );
}

// web/access/lease-folders.ts
var BROWSE = "sys/leases/lookup/";
var CHECKED_MAX = 50;
async function grantedPrefixes() {
  const { rules: rules2 = [] } = await loadRules(BROWSE);
  return rules2.flatMap(({ parts, isGlob, capabilities }) => {
    const names2 = (isGlob ? parts.slice(0, -1) : parts).filter(Boolean);
    const mayList = capabilities.includes("list") && capabilities.includes("sudo");
    return mayList && names2.length > 0 && !names2.includes("+") ? [`${names2.join("/")}/`] : [];
  });
}
async function loadTopFolders() {
  const list2 = async (prefix) => (await api.list(BROWSE + prefix).catch(unlessDenied))?.keys;
  const all = (await loadCapabilities([BROWSE]))(BROWSE, "list") && await list2("");
  if (all) return all;
  const [mounts, granted] = await Promise.all([loadMounts(ENGINES), grantedPrefixes()]);
  const known = [.../* @__PURE__ */ new Set(["auth/", ...mounts.map(({ name }) => name), ...granted])].sort();
  const can = await loadCapabilities(known.map((prefix) => BROWSE + prefix));
  const allowed2 = known.filter((prefix) => can(BROWSE + prefix, "list", "sudo"));
  const highest = allowed2.filter((prefix) => !allowed2.some((other) => other !== prefix && prefix.startsWith(other)));
  if (highest.length > CHECKED_MAX) return highest;
  const contents = await Promise.all(highest.map(list2));
  return contents.some(Boolean) ? highest.filter((_3, at) => contents[at]?.length) : null;
}

// web/access/leases.tsx
var LOOKUP2 = "sys/leases/lookup";
var FAILED = "sys/leases";
function LeasesPage() {
  const { path } = useRoute();
  const can = useCan([BROWSE, LOOKUP2, FAILED]);
  if (path.endsWith("/")) return /* @__PURE__ */ a3(Prefix, { prefix: path, can }, path);
  return path ? /* @__PURE__ */ a3(LeasePage, { id: path }, path) : /* @__PURE__ */ a3(Overview, { can });
}
function Overview({ can }) {
  const view = useRoute().query.get("view");
  const loaded = useLoad(loadTopFolders, [view]);
  const mayBrowse = loaded.data !== null;
  const views = [
    mayBrowse && { label: "Browse", href: link("leases") },
    can(LOOKUP2, "update") && { label: "Look up", href: link("leases", { view: "lookup" }) },
    can(FAILED, "read", "sudo") && { label: "Failed revocations", href: link("leases", { view: "failed" }) }
  ];
  const tabs = (current) => /* @__PURE__ */ a3(Tabs, { current, tabs: views });
  if (view === "failed") return /* @__PURE__ */ a3(Failed, { tabs: tabs("Failed revocations") });
  if (view === "lookup" || !mayBrowse) return /* @__PURE__ */ a3(Lookup, { tabs: tabs("Look up") });
  return /* @__PURE__ */ a3(Folder, { prefix: "", can, loaded, tabs: tabs("Browse") });
}
function Prefix({ prefix, can }) {
  const loaded = useLoad(async () => (await api.list(BROWSE + prefix)).keys, [prefix]);
  return /* @__PURE__ */ a3(Folder, { prefix, can, loaded });
}
function Expiry({ id }) {
  const lease = useLoad(() => readLease(id), [id]).data;
  return lease?.revoke_error ? /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Revocation failed" }) : /* @__PURE__ */ a3(Time, { at: lease?.expire_time });
}
function Folder(props) {
  const { prefix, can, loaded, tabs } = props;
  const isPartial = !prefix && !can(BROWSE, "list");
  const isFolder2 = (key) => key.endsWith("/");
  const mayLookUp = can(LOOKUP2, "update");
  const item = (key) => /* @__PURE__ */ a3(
    Item,
    {
      icon: isFolder2(key) ? "folder" : "clock",
      name: key,
      href: (isFolder2(key) || mayLookUp) && link(`leases/${prefix}${key}`)
    }
  );
  const hasLeases = mayLookUp && loaded.data?.some((key) => !isFolder2(key)) === true;
  const columns = [
    { title: "Name", cell: item },
    hasLeases && { title: "Expires", cell: (key) => !isFolder2(key) && /* @__PURE__ */ a3(Expiry, { id: prefix + key }) }
  ];
  const empty = /* @__PURE__ */ a3(
    Empty,
    {
      icon: "clock",
      title: prefix ? "No leases below this prefix" : "No leases",
      actions: prefix && /* @__PURE__ */ a3(Button, { href: link("leases"), children: "Open all leases" }),
      children: "A lease appears when a user logs in or a secrets engine issues dynamic credentials."
    }
  );
  return /* @__PURE__ */ a3(
    Page,
    {
      title: prefix ? prefix.split("/").at(-2) ?? prefix : "Leases",
      trail: prefix ? leaseTrail(prefix) : [],
      actions: prefix && !!loaded.data?.length && /* @__PURE__ */ a3(RevokePrefix, { prefix }),
      command: command("list", BROWSE + (isPartial ? loaded.data?.[0] ?? "auth/" : prefix)),
      children: [
        tabs,
        /* @__PURE__ */ a3(Await, { loaded, children: (keys) => /* @__PURE__ */ a3(List, { what: "leases", rows: keys ?? [], rowKey: String, pageSize: 20, columns, empty }) }),
        isPartial && loaded.data && /* @__PURE__ */ a3("p", { class: "muted", children: "This list covers only the mounts that your token can see. To open another prefix, use Look up." })
      ]
    }
  );
}
function Lookup({ tabs }) {
  const [typed, setTyped] = s2("");
  const action = useAction(async () => {
    const id = typed.trim();
    if (!id.endsWith("/")) await readLease(id);
    go(link(`leases/${id}`));
  }, [typed]);
  const help = "The lease_id returned with dynamic credentials. To browse a prefix, enter it with a trailing slash.";
  return /* @__PURE__ */ a3(Page, { title: "Leases", command: command("lease lookup", typed.trim() || "ID"), children: [
    tabs,
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action, submit: "Look up", children: /* @__PURE__ */ a3(
      TextField,
      {
        label: "Lease ID",
        required: true,
        placeholder: "database/creds/app/…",
        help,
        value: typed,
        onChange: setTyped
      }
    ) }) })
  ] });
}
function Failed({ tabs }) {
  const loaded = useLoad(
    () => api.read(FAILED, { query: { type: "irrevocable", limit: "none" } }),
    []
  );
  const columns = [
    { title: "Lease", cell: ({ lease_id }) => /* @__PURE__ */ a3(Item, { icon: "clock", name: lease_id, href: link(`leases/${lease_id}`) }) },
    { title: "Last error", cell: ({ error }) => /* @__PURE__ */ a3(Prose, { children: error ?? "" }) }
  ];
  const empty = /* @__PURE__ */ a3(Empty, { icon: "check", title: "No failed revocations", children: "A lease appears here when the server gives up revoking its secret." });
  return /* @__PURE__ */ a3(Page, { title: "Leases", command: command("read", FAILED, "type=irrevocable"), children: [
    tabs,
    /* @__PURE__ */ a3(Await, { loaded, children: ({ leases }) => /* @__PURE__ */ a3($, { children: [
      leases.length > 0 && /* @__PURE__ */ a3(Notice, { tone: "warning", title: `The server has given up revoking ${count(leases.length, "lease")}`, children: "The secrets may still work. Fix the cause, then revoke each lease again." }),
      /* @__PURE__ */ a3(List, { what: "leases", rows: leases, rowKey: ({ lease_id }) => lease_id, columns, empty })
    ] }) })
  ] });
}

// web/access/explanation.tsx
var EFFECTS = {
  grants: ["Grants", "good"],
  denies: ["Denies", "bad"],
  lacks_capability: ["Lacks the capability", "warning"],
  overruled: ["Overruled by deny"],
  outranked: ["Lower priority"],
  expired: ["Expired"],
  unfilled_template: ["Template has no value"]
};
function RuleLink({ rule }) {
  return /* @__PURE__ */ a3("a", { href: link(`policies/acl/${rule.policy}`, { line: rule.line }), children: [
    /* @__PURE__ */ a3(Name, { children: rule.policy }),
    ", line ",
    rule.line
  ] });
}
function describe2(rule) {
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(RuleLink, { rule }),
    /* @__PURE__ */ a3("div", { class: "mono", children: /* @__PURE__ */ a3(Name, { children: rule.pattern }) })
  ] });
}
function origins({ origins: origins2 = [] }) {
  const texts = origins2.map(
    ({ type, name }) => name && !(type === "entity" && isGenerated(name)) ? `${type} ${name}` : type
  );
  return texts.length > 0 && /* @__PURE__ */ a3(Entries, { entries: texts });
}
function effect(rule) {
  const [text2, tone] = EFFECTS[rule.effect] ?? [rule.effect];
  return /* @__PURE__ */ a3(Badge, { tone, children: text2 });
}
function Explanation({ decision }) {
  const { allowed: allowed2, operation, path, message, rules: rules2 } = decision;
  const verdict = allowed2 ? "good" : "bad";
  const title = /* @__PURE__ */ a3($, { children: [
    allowed2 ? "Allowed" : "Denied",
    ": ",
    operation,
    " on ",
    /* @__PURE__ */ a3(Name, { children: path })
  ] });
  const columns = [
    { title: "Rule", cell: describe2 },
    { title: "Capabilities", kind: "optional", cell: (rule) => rule.capabilities.join(", ") },
    rules2.some((rule) => rule.origins?.length) && { title: "From", kind: "optional", cell: origins },
    { title: "Effect", cell: effect }
  ];
  return /* @__PURE__ */ a3("div", { class: "stack", "aria-live": "polite", children: [
    /* @__PURE__ */ a3(Notice, { tone: decision.suggested_path ? "warning" : verdict, title, children: [
      /* @__PURE__ */ a3("span", { class: "message", children: [
        "Reason: ",
        message,
        "."
      ] }),
      decision.suggested_path && /* @__PURE__ */ a3("div", { children: [
        "This result applies to no secret. Explain ",
        /* @__PURE__ */ a3(Name, { children: decision.suggested_path }),
        " instead."
      ] })
    ] }),
    rules2.length > 0 && /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Table, { label: "Rules", rows: rules2, rowKey: (rule) => String(rules2.indexOf(rule)), columns }) }),
    /* @__PURE__ */ a3(Hints, { notes: decision }),
    /* @__PURE__ */ a3("p", { class: "muted", children: "This result covers policies only. Bound CIDRs, quotas or the secrets engine can still reject the request." })
  ] });
}
function Hints({ notes }) {
  const hidden = "Policies, entities and groups that you cannot read are omitted.";
  return /* @__PURE__ */ a3($, { children: [...notes.hints, ...notes.incomplete ? [hidden] : []].map((hint) => /* @__PURE__ */ a3(Notice, { children: hint }, hint)) });
}

// web/access/explain.tsx
var OPERATIONS = ["read", "list", "scan", "create", "update", "patch", "delete"];
var FOR_ACCESSOR = ["sys/capabilities-accessor", "auth/token/lookup-accessor"];
var PATH_HELP = "An API path. For KV version 2, include data/ or metadata/ after the mount.";
function fromQuery(query) {
  const text2 = (name) => query.get(name) ?? "";
  const [operation, subject] = [text2("operation") || "read", text2("for") || "me"];
  return {
    path: text2("path"),
    operation,
    subject,
    name: text2("name"),
    policies: query.getAll("policy"),
    wrap: text2("wrap")
  };
}
var takesName = ({ subject }) => subject === "token" || subject === "entity";
var takesPolicies = ({ subject }) => subject === "policies" || subject === "entity";
function toLink(question) {
  const { path, operation, subject, name, policies, wrap: wrap2 } = question;
  const query = { path: path.trim(), operation, for: subject, name: takesName(question) ? name.trim() : "", wrap: wrap2 };
  const named = takesPolicies(question) ? policies : [];
  return link("policies/explain", query) + named.map((policy) => `&${new URLSearchParams({ policy })}`).join("");
}
function toCommand2({ path, operation, subject, name, policies, wrap: wrap2 }, parameters) {
  const flags = [
    subject === "token" && `-accessor=${name}`,
    subject === "entity" && `-entity=${name}`,
    ...policies.map((policy) => `-policy=${policy}`),
    wrap2 && `-wrap-ttl=${wrap2}`
  ];
  return command("policy explain", ...flags, ...operand(operation), path || "PATH", parameters && "@parameters.json");
}
async function ask(question, parameters) {
  const { path, operation, subject, name, policies, wrap: wrap2 } = question;
  if (!path) return null;
  const entity = subject === "entity" ? await resolveIdentity("entity", name) : void 0;
  const { data } = await api.write("sys/policies/explain", {
    path,
    operation,
    parameters,
    wrap_ttl: wrap2 || void 0,
    accessor: subject === "token" ? name : void 0,
    // The server requires read access to the entity by whichever of the two the request uses.
    ...entity?.name === name && entity.id !== name ? { entity_name: name } : { entity_id: entity?.id },
    policies: policies.length > 0 ? policies : void 0
  });
  return { ...data, entity };
}
function parseParameters(text2) {
  if (!text2.trim()) return void 0;
  const value = parseJson(text2);
  if (!isObject(value)) throw new Error("The parameters must be a JSON object.");
  return value;
}
function Explain({ tabs }) {
  const { query } = useRoute();
  const asked = fromQuery(query);
  const [question, setQuestion] = s2(asked);
  const [parameterText, setParameterText] = s2("");
  const [sent, setSent] = s2({
    text: "",
    attempt: 0
  });
  d2(() => setQuestion(fromQuery(query)), [String(query)]);
  const loaded = useLoad(() => ask(asked, sent.parameters), [asked, sent]);
  const submit = useAction(async () => {
    const parameters = parseParameters(parameterText);
    if (question.subject === "policies" && question.policies.length === 0) throw new Error("Add at least one policy.");
    if (question.subject === "token") await readToken({ accessor: question.name.trim() });
    setSent({ parameters, text: parameterText, attempt: sent.attempt + 1 });
    go(toLink(question));
  }, [question, parameterText]);
  const change = (part) => setQuestion({ ...question, ...part });
  const isCurrent = toLink(question) === toLink(asked) && parameterText === sent.text;
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Policies",
      command: toCommand2({ ...asked, name: loaded.data?.entity?.name ?? asked.name }, sent.parameters),
      children: [
        tabs,
        /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action: submit, submit: "Explain", children: [
          /* @__PURE__ */ a3(QuestionFields, { question, change }),
          /* @__PURE__ */ a3("details", { open: asked.wrap !== "" || void 0, children: [
            /* @__PURE__ */ a3("summary", { children: "Parameters and wrapping" }),
            /* @__PURE__ */ a3("div", { class: "columns", children: [
              /* @__PURE__ */ a3(TextField, { label: "Parameters as JSON", rows: 3, value: parameterText, onChange: setParameterText }),
              /* @__PURE__ */ a3(
                TextField,
                {
                  label: "Wrap TTL",
                  help: "For example, 5m.",
                  value: question.wrap,
                  onChange: (wrap2) => change({ wrap: wrap2 })
                }
              )
            ] })
          ] })
        ] }) }),
        asked.path && isCurrent ? /* @__PURE__ */ a3(Await, { loaded, children: (decision) => decision && /* @__PURE__ */ a3(Explanation, { decision }) }) : /* @__PURE__ */ a3("p", { class: "muted", children: "Enter a path and select Explain to see which rule allows or denies the request. The request is not sent." })
      ]
    }
  );
}
function QuestionFields({ question, change }) {
  const { path, operation, subject, name, policies } = question;
  const can = useCan(FOR_ACCESSOR);
  const names2 = useNames("entity", subject === "entity" && isUuid(name) ? [name] : []);
  const hasAccessor = subject === "token" || FOR_ACCESSOR.every((needed) => can(needed, "update"));
  const subjects = [
    ["me", "My token"],
    ["token", "Another token"],
    ["entity", "An entity"],
    ["policies", "Policies"]
  ];
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(
      TextField,
      {
        label: "Path",
        required: true,
        placeholder: "secret/data/app",
        help: PATH_HELP,
        value: path,
        onChange: (path2) => change({ path: path2 })
      }
    ),
    /* @__PURE__ */ a3("div", { class: "columns", children: [
      /* @__PURE__ */ a3(
        SelectField,
        {
          label: "Operation",
          options: OPERATIONS,
          value: operation,
          onChange: (operation2) => change({ operation: operation2 })
        }
      ),
      /* @__PURE__ */ a3(
        SelectField,
        {
          label: "For",
          options: subjects.filter(([value]) => value !== "token" || hasAccessor),
          value: subject,
          onChange: (subject2) => change({ subject: subject2, name: "" })
        }
      )
    ] }),
    subject === "token" && /* @__PURE__ */ a3(TextField, { label: "Accessor", required: true, value: name, onChange: (name2) => change({ name: name2 }) }),
    subject === "entity" && /* @__PURE__ */ a3(
      IdentityField,
      {
        kind: "entity",
        label: "Entity",
        value: names2.get(name) ?? name,
        onChange: (name2) => change({ name: name2 })
      }
    ),
    takesPolicies(question) && /* @__PURE__ */ a3(
      PoliciesField,
      {
        help: `${subject === "entity" ? "Optional: the policies of the entity's token. " : ""}The default policy applies only if you add it.`,
        value: policies,
        onChange: (policies2) => change({ policies: policies2 })
      }
    )
  ] });
}

// web/access/lockout.tsx
function LockoutWarning({ policy, path }) {
  const { namespace: namespace2 } = useRoute();
  const token = useLoad(readOwnToken, []).data;
  if (!token || (token.namespace_path ?? "").replace(/\/$/, "") !== namespace2) return null;
  const hasPolicy = policy && [token.policies, token.identity_policies].flat().includes(policy);
  const isLogin = path?.endsWith("/") ? token.path.startsWith(path) : token.path.toLowerCase() === path?.replace(/\/users(\/[^/]+)$/, "/login$1").toLowerCase();
  if (!hasPolicy && !isLogin) return null;
  return /* @__PURE__ */ a3("strong", { children: "Your own login uses it, so you could lock yourself out. " });
}

// web/access/policy-check.ts
var KINDS2 = ["comment", "text", "word", "space", "sign"];
var TOKEN = /(#.*|\/\/.*|\/\*[\s\S]*?(?:\*\/|$))|("(?:[^"\\\n]|\\.)*"?)|([\w.-]+)|(\s+)|([\s\S])/g;
var CAPABILITY = /^"(create|read|update|patch|delete|list|scan|sudo|deny|subscribe|recover)"$/;
var RULE_KEY = /^((allowed|denied|required)_parameters|capabilities|comment|expiration|list_scan_response_keys_filter_path|(max|min)_wrapping_ttl|mfa_methods|pagination_limit|policy|subscribe_event_types)$/;
function tokensOf(text2) {
  let line = 1;
  return Array.from(text2.matchAll(TOKEN), (match) => {
    const kind = KINDS2.find((_3, at) => match[at + 1] !== void 0) ?? "sign";
    const token = { kind, text: match[0], line, offset: match.index };
    line += match[0].split("\n").length - 1;
    return token;
  });
}
var codeOf2 = (text2) => tokensOf(text2).filter(({ kind }) => kind !== "space" && kind !== "comment");
function findFault(text2) {
  const code = codeOf2(text2);
  if (code[0]?.text === "{" || /<<|\$\{/.test(text2)) return void 0;
  const open2 = [];
  for (const [at, token] of code.entries()) {
    const message = mistakeAt(code, at, open2);
    if (message) return { line: token.line, message };
    if (token.text === "{" || token.text === "[") open2.push(at);
    if (token.text === "}" || token.text === "]") open2.pop();
  }
  const unclosed = code[open2.at(-1) ?? -1];
  return unclosed && { line: unclosed.line, message: `This ${unclosed.text} is never closed.` };
}
function mistakeAt(code, at, open2) {
  const textAt = (position) => code[position]?.text ?? "";
  const [text2, kind, inner] = [textAt(at), code[at]?.kind, open2.at(-1) ?? -1];
  const closer = { "{": "}", "[": "]" }[textAt(inner)];
  if (kind === "text" && !/^"(?:[^"\\]|\\.)*"$/.test(text2)) return "The closing quote is missing.";
  if ((text2 === "}" || text2 === "]") && text2 !== closer) {
    return closer ? `A ${closer} is missing before this ${text2}.` : `This ${text2} has no opening bracket.`;
  }
  if (kind === "text" && closer === "]") {
    if (code[at - 1]?.kind === "text") return `A comma is missing before ${text2}.`;
    const isCapability = open2.length === 2 && textAt(inner - 2) === "capabilities";
    if (isCapability && !CAPABILITY.test(text2)) return `${text2} is not a valid capability.`;
  }
  if (kind !== "word" || !/^[={"]/.test(textAt(at + 1)) || textAt(at - 1) === "=") return void 0;
  if (open2.length === 0 && !/^(path|name)$/.test(text2) && textAt(at - 1) !== "path") {
    return `A rule must begin with path, not ${text2}.`;
  }
  const isInRule = open2.length === 1 && textAt(inner - 2) === "path" && textAt(inner - 1) !== "=";
  if (isInRule && text2 === "path") return "A } is missing before this rule.";
  return isInRule && !RULE_KEY.test(text2) ? `Unknown rule setting: ${text2}.` : void 0;
}

// web/access/policy-text.tsx
var ROWS_MIN = 16;
var SPARE_ROWS = 4;
var COLOURED_MAX = 5e4;
var countLines = (text2) => text2.split("\n").length;
function Lines({ count: count2, marked: marked3, tone, children }) {
  const numbers = A2(() => Array.from({ length: count2 }, (_3, at) => at + 1).join("\n"), [count2]);
  const mark = _2(null);
  y2(() => mark.current?.scrollIntoView({ block: "nearest" }), [marked3]);
  return /* @__PURE__ */ a3("div", { class: "policy-box", dir: "ltr", children: /* @__PURE__ */ a3("div", { class: "policy-lines", style: { "--line-number": String(marked3 ?? 0) }, children: [
    marked3 !== void 0 && /* @__PURE__ */ a3("div", { ref: mark, class: `policy-mark ${tone}`, "data-line": marked3 }),
    /* @__PURE__ */ a3("pre", { class: "policy-numbers", "aria-hidden": "true", children: numbers }),
    children
  ] }) });
}
function Coloured({ text: text2 }) {
  if (text2.length > COLOURED_MAX) return /* @__PURE__ */ a3($, { children: text2 });
  const parts = tokensOf(text2).map(
    ({ kind, text: text3, offset }) => kind === "space" || kind === "sign" ? text3 : /* @__PURE__ */ a3("span", { class: `policy-${/^"(deny|sudo)"$/.test(text3) ? "power" : kind}`, children: text3 }, offset)
  );
  return /* @__PURE__ */ a3($, { children: parts });
}
function PolicyText({ text: text2, line }) {
  const shown = text2.trimEnd();
  const count2 = countLines(shown);
  return /* @__PURE__ */ a3(Lines, { count: count2, marked: line >= 1 && line <= count2 ? line : void 0, tone: "info", children: /* @__PURE__ */ a3("pre", { tabIndex: 0, children: /* @__PURE__ */ a3(Coloured, { text: shown }) }) });
}
function PolicyInput({ value, onChange, fault }) {
  const area = _2(null);
  const colours = _2(null);
  const count2 = countLines(value);
  d2(() => {
    if (!fault || !area.current) return;
    const end = area.current.value.split("\n", fault.line).join("\n").length;
    area.current.focus({ preventScroll: true });
    area.current.setSelectionRange(end, end);
  }, [fault]);
  const help = "Capabilities: create, read, update, patch, delete, list, scan, sudo and deny.";
  return /* @__PURE__ */ a3(Field, { label: "Rules", help, children: (control) => /* @__PURE__ */ a3(Lines, { count: count2, marked: fault?.line, tone: "bad", children: [
    /* @__PURE__ */ a3("pre", { ref: colours, class: "policy-colours", "aria-hidden": "true", children: /* @__PURE__ */ a3(Coloured, { text: value }) }),
    /* @__PURE__ */ a3(
      "textarea",
      {
        ...PRIVATE_INPUT,
        ...control,
        "aria-invalid": fault !== void 0,
        ref: area,
        required: true,
        wrap: "off",
        rows: Math.max(ROWS_MIN, count2 + SPARE_ROWS),
        value,
        onScroll: (event) => colours.current?.scrollTo(event.currentTarget.scrollLeft, 0),
        onInput: (event) => onChange(event.currentTarget.value)
      }
    ),
    fault && /* @__PURE__ */ a3("div", { class: "policy-fault", role: "alert", children: [
      "Line ",
      fault.line,
      ": ",
      fault.message.slice(0, 300)
    ] })
  ] }) });
}

// web/access/policy.tsx
var policiesTrail = () => [{ label: "Policies", href: link("policies") }];
function PolicyPage({ name }) {
  const line = Number(useRoute().query.get("line"));
  const loaded = useLoad(() => readPolicy(name), [name]);
  const stored = loaded.data?.name === "root" ? void 0 : loaded.data;
  return /* @__PURE__ */ a3(
    Page,
    {
      title: name,
      trail: policiesTrail(),
      intro: stored && /* @__PURE__ */ a3(Summary, { policy: stored }),
      actions: stored && /* @__PURE__ */ a3(Actions3, { name: stored.name }),
      command: command("policy read", ...operand(name)),
      children: /* @__PURE__ */ a3(Await, { loaded, children: (policy) => policy ? /* @__PURE__ */ a3(Content, { policy, line }) : /* @__PURE__ */ a3(MissingPolicy, {}) })
    }
  );
}
function Summary({ policy }) {
  return /* @__PURE__ */ a3($, { children: [
    "Version ",
    policy.version,
    ", saved ",
    /* @__PURE__ */ a3(Time, { at: policy.modified }),
    ".",
    policy.expiration && [" It expires ", /* @__PURE__ */ a3(Time, { at: policy.expiration }, "end"), "."]
  ] });
}
function Content({ policy, line }) {
  if (policy.name === "root") {
    return /* @__PURE__ */ a3(Empty, { icon: "policy", title: "This policy allows everything", children: "The root policy has no rules and cannot be changed. Use tokens with other policies for daily work." });
  }
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Warnings, { warnings: policy.warnings }),
    /* @__PURE__ */ a3(PolicyText, { text: policy.policy, line })
  ] });
}
function Actions3({ name }) {
  const path = policyPath(name);
  const can = useCan([path]);
  const remove2 = async () => {
    await api.remove(path);
    toast(`Deleted the policy ${name}`);
    go(link("policies"));
  };
  return /* @__PURE__ */ a3($, { children: [
    can(path, "update") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "edit", href: link(`policies/edit/${name}`), children: "Edit" }),
    /* @__PURE__ */ a3(Button, { href: link("policies/explain", { for: "policies", policy: name }), children: "Explain a request" }),
    name !== "default" && can(path, "delete") && /* @__PURE__ */ a3(ConfirmButton, { verb: "Delete", icon: "trash", name, title: `Delete the policy ${name}?`, onConfirm: remove2, children: [
      /* @__PURE__ */ a3(LockoutWarning, { policy: name }),
      "Tokens, entities and groups with this policy immediately lose its rules, including deny rules. This cannot be undone."
    ] })
  ] });
}
function MissingPolicy() {
  return /* @__PURE__ */ a3(
    Empty,
    {
      icon: "policy",
      title: "This policy does not exist",
      actions: /* @__PURE__ */ a3(Button, { href: link("policies"), children: "Open policies" }),
      children: "Tokens that refer to this policy gain nothing from it until you create it."
    }
  );
}

// web/lib/diff.ts
var CELLS_MAX = 4e6;
function marked2(kind, lines) {
  return lines.map((text2) => ({ kind, text: text2 }));
}
function align(before, after) {
  if (before.length * after.length > CELLS_MAX) return [...marked2("removed", before), ...marked2("added", after)];
  const width = after.length + 1;
  const table = new Uint16Array((before.length + 1) * width);
  const common = (i4, j4) => table[i4 * width + j4] ?? 0;
  for (let i4 = before.length - 1; i4 >= 0; i4--) {
    for (let j4 = after.length - 1; j4 >= 0; j4--) {
      table[i4 * width + j4] = before[i4] === after[j4] ? common(i4 + 1, j4 + 1) + 1 : Math.max(common(i4 + 1, j4), common(i4, j4 + 1));
    }
  }
  const lines = [];
  let [i3, j3] = [0, 0];
  while (i3 < before.length && j3 < after.length) {
    const kind = before[i3] === after[j3] ? "same" : common(i3 + 1, j3) >= common(i3, j3 + 1) ? "removed" : "added";
    lines.push({ kind, text: (kind === "added" ? after[j3] : before[i3]) ?? "" });
    if (kind !== "added") i3++;
    if (kind !== "removed") j3++;
  }
  return [...lines, ...marked2("removed", before.slice(i3)), ...marked2("added", after.slice(j3))];
}
function diffLines(beforeText, afterText) {
  const before = beforeText === "" ? [] : beforeText.split("\n");
  const after = afterText === "" ? [] : afterText.split("\n");
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  return [
    ...marked2("same", before.slice(0, head)),
    ...align(before.slice(head, before.length - tail), after.slice(head, after.length - tail)),
    ...marked2("same", before.slice(before.length - tail))
  ];
}

// web/parts/diff.tsx
var CONTEXT_LINES = 3;
var ROWS_PER_STEP = 200;
var SIGNS = { same: "", removed: "−", added: "+" };
function fold(lines) {
  const rows = [];
  for (const [index, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
    const last = rows.at(-1);
    if (near.some(({ kind }) => kind !== "same")) rows.push(line);
    else if (typeof last === "number") rows[rows.length - 1] = last + 1;
    else rows.push(1);
  }
  return rows;
}
function Line({ kind, text: text2 }) {
  return /* @__PURE__ */ a3("div", { class: `diff-line ${kind}`, children: [
    /* @__PURE__ */ a3("span", { "aria-hidden": "true", children: SIGNS[kind] }),
    kind !== "same" && /* @__PURE__ */ a3("span", { class: "visually-hidden", children: [
      kind,
      ": "
    ] }),
    /* @__PURE__ */ a3(Text, { text: text2, hidden: HIDDEN_IN_LINE })
  ] });
}
function Diff({ before, after }) {
  const rows = A2(() => fold(diffLines(before, after)), [before, after]);
  const [limit, setLimit] = s2(ROWS_PER_STEP);
  if (before === after) return /* @__PURE__ */ a3("p", { class: "muted", children: "No differences." });
  return /* @__PURE__ */ a3("div", { class: "diff", children: [
    rows.slice(0, limit).map(
      (row, index) => typeof row === "number" ? /* @__PURE__ */ a3("div", { class: "diff-gap", children: count(row, "unchanged line") }, index) : /* @__PURE__ */ a3(Line, { ...row }, index)
    ),
    rows.length > limit && /* @__PURE__ */ a3("div", { class: "diff-gap", children: /* @__PURE__ */ a3(Button, { onClick: () => setLimit(limit + 5 * ROWS_PER_STEP), children: "Show more lines" }) })
  ] });
}

// web/access/policy-kv.ts
var PREFIXES = ["data/", "metadata/", "delete/", "undelete/", "destroy/", "subkeys/", "detailed-metadata/"];
var FINDINGS_MAX = 5;
function rulesOf2(text2) {
  const [code, rules2] = [codeOf2(text2), []];
  let [depth, key, capabilities] = [0, "", []];
  let pathToken;
  for (const [at, token] of code.entries()) {
    const value = token.text.replace(/^"|"$/g, "");
    if (depth === 0 && token.kind === "text" && code[at - 1]?.text === "path") [pathToken, capabilities] = [token, []];
    if (depth === 1 && code[at + 1]?.text === "=") key = value;
    else if (depth === 1 && token.kind === "text" && /^(capabilities|policy)$/.test(key)) {
      capabilities.push(key === "policy" && /^(write|sudo)$/.test(value) ? "update" : value);
      if (key === "policy" && value !== "deny") capabilities.push("list");
    }
    if (token.text === "{") depth++;
    if (token.text !== "}" || --depth !== 0 || !pathToken) continue;
    rules2.push({
      path: pathToken.text.slice(1, -1).replace(/^\//, ""),
      pathToken,
      end: token.offset + 1,
      capabilities
    });
    pathToken = void 0;
  }
  return rules2;
}
function matches(pattern, path) {
  if (!pattern.includes("+")) return pattern.endsWith("*") ? path.startsWith(pattern.slice(0, -1)) : path === pattern;
  const [parts, names2] = [pattern.split("/"), path.split("/")];
  const filled = parts.map((part, at) => part === "+" ? names2[at] : part).join("/");
  return pattern.endsWith("*") ? path.startsWith(filled.slice(0, -1)) : path === filled;
}
function capabilitiesOn(rules2, path) {
  const rank = (it) => [
    `${it}.*`.search(/[+*]/),
    -it.endsWith("*"),
    -it.split("+").length,
    it.length
  ];
  const compare = (one, other) => rank(other.path).map((value, at) => value - (rank(one.path)[at] ?? 0)).find(Boolean) ?? 0;
  const found = rules2.filter((rule) => matches(rule.path, path)).sort(compare);
  return found.filter((rule) => rule.path === found[0]?.path).flatMap((rule) => rule.capabilities);
}
function lacksPrefix(rest) {
  if (/^(\+|$)/.test(rest) || matches(rest, "config")) return false;
  return !PREFIXES.some((prefix) => matches(rest, prefix) || `${rest}/`.startsWith(prefix));
}
function withCapabilities(body, capabilities) {
  const code = codeOf2(body);
  let [result, from, depth] = ["", 0, 0];
  for (const [at, { text: text2, offset }] of code.entries()) {
    depth += Number(text2 === "{") - Number(text2 === "}");
    if (depth !== 1 || !/^"?(capabilities|policy)"?$/.test(text2) || code[at + 1]?.text !== "=") continue;
    const last = code[at + 2]?.text === "[" ? code.slice(at).find((it) => it.text === "]") : code[at + 2];
    result += body.slice(from, offset) + (from === 0 ? `capabilities = ["${capabilities.join('", "')}"]` : "");
    from = last ? last.offset + last.text.length : body.length;
  }
  return result + body.slice(from);
}
function checkGrant(text2, rule, mount, rules2) {
  const { path, pathToken, end, capabilities } = rule;
  const [rest, { line, offset }] = [path.slice(mount.length), pathToken];
  if (!lacksPrefix(rest)) return void 0;
  const [meant, listed] = [`${mount}data/${rest}`, `${mount}metadata/${rest}`];
  const body = text2.slice(offset + pathToken.text.length, end);
  const listing = ["list", "scan"].filter((it) => capabilities.includes(it));
  const granted = capabilitiesOn(rules2, listed);
  const needsRule = listing.some((it) => !granted.includes(it));
  const added = needsRule && granted.length === 0 ? `
path "${listed}"${withCapabilities(body, listing)}` : "";
  const note = added ? ` The fix also adds a rule for ${listed}, which listing requires.` : ` Listing uses ${listed}, where another rule does not allow it.`;
  return {
    line,
    title: `Line ${line} matches no secret`,
    explanation: `In KV version 2, the API path for ${path} is ${meant}.${needsRule ? note : ""}`,
    remedy: "Insert data/",
    corrected: `${text2.slice(0, offset)}"${meant}"${body}${added}${text2.slice(end)}`
  };
}
function checkKvRules(text2, mounts) {
  const [rules2, findings] = [rulesOf2(text2), []];
  for (const rule of rules2) {
    const mount = mounts.find((it) => rule.path.startsWith(it));
    if (!mount || rule.capabilities.includes("deny")) continue;
    const finding = checkGrant(text2, rule, mount, rules2);
    if (finding && findings.push(finding) === FINDINGS_MAX) break;
  }
  return findings;
}

// web/access/policy-editor.tsx
var EXAMPLE = `# Read the secrets below app/ in the KV mount secret/.
path "secret/data/app/*" {
  capabilities = ["read"]
}

path "secret/metadata/app/*" {
  capabilities = ["list"]
}
`;
var writeCommand = (name) => command("policy write", ...operand(name), "policy.hcl");
function useDraft(initial) {
  const [text2, setText] = s2(initial);
  const [refusal, setRefusal] = s2();
  const fault = refusal?.text === text2 ? refusal.fault : void 0;
  return {
    text: text2,
    input: /* @__PURE__ */ a3($, { children: [
      /* @__PURE__ */ a3(PolicyInput, { value: text2, onChange: setText, fault }),
      /* @__PURE__ */ a3(KvFindings, { text: text2, onChange: setText })
    ] }),
    /** The error for the end of the form, if it is not shown at its line. */
    error: fault ? void 0 : refusal?.error,
    /** Marks the first mistake, and reports whether there is none. */
    check: () => {
      const found = findFault(text2);
      setRefusal({ text: text2, fault: found });
      return !found;
    },
    refuse: (error) => setRefusal({ error, text: text2, fault: locateFault(error, text2) })
  };
}
function KvFindings({ text: text2, onChange }) {
  const mounts = useLoad(() => loadMounts(ENGINES), []).data ?? [];
  const versioned = mounts.filter((it) => typeText(it) === "kv 2").map(({ name }) => name);
  const notices = checkKvRules(text2, versioned).map(({ line, title, explanation, remedy, corrected }, at) => {
    const action = /* @__PURE__ */ a3(Button, { label: `${remedy} in line ${line}`, onClick: () => onChange(corrected), children: remedy });
    return /* @__PURE__ */ a3(Notice, { tone: "warning", title, actions: action, children: explanation }, at);
  });
  return /* @__PURE__ */ a3($, { children: notices });
}
function NewPolicy() {
  const [typed, setTyped] = s2("");
  const [created, setCreated] = s2();
  const draft = useDraft(EXAMPLE);
  const name = typed.trim().toLowerCase();
  const base = created?.name === name ? created : null;
  const finish = useFinish([name, draft.text]);
  useUnsaved(typed !== "" || draft.text !== EXAMPLE);
  const create2 = useAction(async () => {
    try {
      await writePolicy(name, draft.text, base);
    } catch (error) {
      const reason = base ? "Someone else has changed the policy." : "A policy with this name already exists.";
      return draft.refuse(isConflict(error) ? new Error(`${reason} Choose another name.`) : error);
    }
    if (finish(`Created the policy ${name}`, link(`policies/acl/${name}`))) return;
    setCreated({ name, version: (base?.version ?? 0) + 1 });
  });
  const cancel = /* @__PURE__ */ a3(Button, { href: link("policies"), children: "Cancel" });
  return /* @__PURE__ */ a3(Page, { title: "New policy", trail: policiesTrail(), command: writeCommand(name || "NAME"), children: /* @__PURE__ */ a3(Form, { action: { ...create2, error: draft.error }, submit: base ? "Save policy" : "Create policy", actions: cancel, children: [
    /* @__PURE__ */ a3("div", { class: "access-filter", children: /* @__PURE__ */ a3(
      TextField,
      {
        label: "Name",
        required: true,
        value: typed,
        onChange: setTyped,
        help: "Policy names are converted to lowercase."
      }
    ) }),
    draft.input
  ] }) });
}
function EditPolicy({ name }) {
  const loaded = useLoad(() => readPolicy(name), [name]);
  const [first, setFirst] = s2();
  if (loaded.data && !first) setFirst(loaded.data);
  const trail = [...policiesTrail(), { label: name, href: link(`policies/acl/${name}`) }];
  return /* @__PURE__ */ a3(Page, { title: "Edit policy", trail, command: writeCommand(name), children: first ? /* @__PURE__ */ a3(Editor, { first }) : /* @__PURE__ */ a3(Await, { loaded, children: (policy) => !policy && /* @__PURE__ */ a3(MissingPolicy, {}) }) });
}
function Editor({ first }) {
  const { name } = first;
  const [base, setBase] = s2(first);
  const [isReviewed, setReviewed] = s2(false);
  const initial = first.policy.replace(/\r\n?/g, "\n");
  const draft = useDraft(initial);
  useUnsaved(draft.text !== initial);
  const save3 = async () => {
    try {
      await writePolicy(name, draft.text, base);
    } catch (error) {
      if (isConflict(error)) return setBase(await readPolicy(name));
      if (!hasStatus(error, 400)) throw error;
      setReviewed(false);
      return draft.refuse(error);
    }
    toast(`Saved the policy ${name}`);
    go(link(`policies/acl/${name}`));
  };
  const before = base?.policy.replaceAll("\r\n", "\n") ?? "";
  const review = useAction(async () => setReviewed(draft.check()));
  const cancel = /* @__PURE__ */ a3(Button, { href: link(`policies/acl/${name}`), children: "Cancel" });
  const conflict = base !== first && /* @__PURE__ */ a3(Conflict, { current: base });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(
      Form,
      {
        action: { ...review, error: draft.error },
        submit: "Review changes",
        disabled: draft.text === before,
        actions: cancel,
        children: draft.input
      }
    ),
    isReviewed && /* @__PURE__ */ a3(Review, { save: save3, onClose: () => setReviewed(false), children: [
      conflict,
      /* @__PURE__ */ a3(Diff, { before, after: draft.text })
    ] })
  ] });
}
function Conflict({ current }) {
  return /* @__PURE__ */ a3("div", { role: "alert", children: /* @__PURE__ */ a3(
    Notice,
    {
      tone: "warning",
      title: `Not saved: the policy was ${current ? "changed" : "deleted"} while you were editing`,
      children: current ? `The diff now compares your text with version ${current.version}. Save again to replace that version.` : "Save again to create it with your text."
    }
  ) });
}
function Review(props) {
  const action = useAction(props.save);
  const close2 = () => action.isBusy ? void 0 : props.onClose();
  return /* @__PURE__ */ a3(Dialog, { wide: true, title: "Review changes", onClose: close2, children: /* @__PURE__ */ a3(Form, { action, submit: "Save policy", actions: /* @__PURE__ */ a3(Button, { onClick: close2, children: "Keep editing" }), children: [
    props.children,
    /* @__PURE__ */ a3("p", { class: "muted", children: "Changes take effect immediately, even for existing tokens." })
  ] }) });
}

// web/access/logins.ts
var LOGINS_MAX = 200;
var PARALLEL_READS = 4;
function listsOf(type) {
  if (type === "userpass") return ["users"];
  if (type === "ldap") return ["users", "groups"];
  if (type === "cert") return ["certs"];
  return /^(approle|aws|azure|gcp|jwt|kubernetes|oidc)$/.test(type) ? ["role"] : [];
}
async function loadLogins(signal) {
  const [logins, gaps, options] = [[], /* @__PURE__ */ new Set(), { signal, isQuiet: true }];
  let remaining = LOGINS_MAX;
  for (const { name: mount, type } of await loadMounts(AUTH_METHODS)) {
    const skip = () => void gaps.add(mount);
    if (listsOf(type).length === 0 && !type.endsWith("token")) skip();
    for (const list2 of listsOf(type)) {
      const names2 = (await api.list(`auth/${mount}${list2}`, options).catch(skip))?.keys ?? [];
      if (names2.splice(remaining).length > 0) skip();
      remaining -= names2.length;
      const icon = list2 === "users" ? "user" : list2 === "groups" ? "group" : "terminal";
      const read2 = async (name) => {
        const path = `auth/${mount}${list2}/${name}`;
        const data = await api.read(path, options).catch(skip);
        return {
          label: `${name} (${mount.slice(0, -1)})`,
          icon,
          path,
          policies: data?.token_policies ?? data?.policies ?? []
        };
      };
      while (names2.length > 0) logins.push(...await Promise.all(names2.splice(0, PARALLEL_READS).map(read2)));
    }
  }
  return { logins, gaps: [...gaps] };
}

// web/access/who-can-api.ts
var DESTRUCTIONS = [
  { endpoint: "destroy", operation: "update", label: "destroy versions" },
  { endpoint: "metadata", operation: "delete", label: "delete with all versions" }
];
async function askFor(path) {
  return (await api.write("sys/policies/who-can", { path })).data;
}
async function ask2(path) {
  const typed = await askFor(path);
  const { suggested_path } = typed;
  const found = suggested_path ? { ...await askFor(suggested_path), suggested_path } : typed;
  const secret = await findSecret(suggested_path ?? path.replace(/^\/+/, ""));
  if (!secret) return found;
  const destroyers = /* @__PURE__ */ new Map();
  for (const { endpoint: endpoint2, operation, label } of DESTRUCTIONS) {
    const { policies, incomplete } = await askFor(`${secret.mount}${endpoint2}/${secret.name}`);
    found.incomplete ||= incomplete;
    for (const reach of policies) add(destroyers, reach, operation, label);
  }
  return { ...found, destroyers: [...destroyers.values()].sort((one, other) => one.name.localeCompare(other.name)) };
}
async function findSecret(path) {
  const mount = (await loadMounts(ENGINES)).find((it) => typeText(it) === "kv 2" && path.startsWith(it.name))?.name;
  if (!mount) return void 0;
  const name = path.slice(mount.length).split("/").slice(1).join("/");
  return isFolder(name) ? void 0 : { mount, name };
}
function add(all, reach, operation, label) {
  const labels = (operations) => operations.includes(operation) ? [label] : [];
  const rules2 = reach.rules.filter(({ capabilities }) => capabilities.some((it) => it === operation || it === "deny"));
  if (rules2.length === 0) return;
  const known = all.get(reach.name) ?? { ...reach, allows: [], may_allow: [], denies: false, rules: [] };
  all.set(reach.name, {
    ...known,
    allows: [...known.allows, ...labels(reach.allows)],
    may_allow: [...known.may_allow, ...labels(reach.may_allow)],
    denies: known.denies || reach.denies,
    rules: [...known.rules, ...rules2.filter((rule) => !known.rules.some(({ line }) => line === rule.line))]
  });
}

// web/access/who-can.tsx
var HOLDERS_SHOWN = 8;
function WhoCan({ tabs }) {
  const path = useRoute().query.get("path") ?? "";
  const [typed, setTyped] = s2(path);
  d2(() => setTyped(path), [path]);
  const loaded = useLoad(async () => path ? ask2(path) : null, [path]);
  const shownPath = loaded.data?.suggested_path ?? path;
  const submit = useAction(
    async () => typed.trim() === path ? loaded.reload() : go(link("policies/who", { path: typed.trim() }))
  );
  return /* @__PURE__ */ a3(Page, { title: "Policies", command: command("policy explain", "-who", ...operand(shownPath || "PATH")), children: [
    tabs,
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action: submit, submit: "Show access", children: /* @__PURE__ */ a3(
      TextField,
      {
        label: "Path",
        required: true,
        placeholder: "secret/data/app",
        help: PATH_HELP,
        value: typed,
        onChange: setTyped
      }
    ) }) }),
    typed.trim() === path && /* @__PURE__ */ a3(Await, { loaded, children: (found) => found && /* @__PURE__ */ a3(Result, { found, loadedAt: loaded.loadedAt }) })
  ] });
}
function Result({ found, loadedAt }) {
  const names2 = useNames(
    "entity",
    [...found.policies, ...found.destroyers ?? []].flatMap(({ entities }) => entities.map(({ id }) => id))
  );
  const { data, error } = useLoad(loadLogins, [loadedAt]);
  const columns = [
    { title: "Rules", cell: rules },
    { title: "Access", cell: access },
    { title: "Attached to", cell: (reach) => holders(reach, names2, error ? [] : data?.logins) }
  ];
  return /* @__PURE__ */ a3($, { children: [
    found.suggested_path && /* @__PURE__ */ a3(
      Notice,
      {
        tone: "warning",
        title: /* @__PURE__ */ a3($, { children: [
          "Showing access to ",
          /* @__PURE__ */ a3(Name, { children: found.suggested_path })
        ] }),
        children: "The mount has KV version 2, where requests and policies use this API path instead of the one that you entered."
      }
    ),
    /* @__PURE__ */ a3(Card, { flush: true, children: found.policies.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Access", rows: found.policies, rowKey: ({ name }) => name, columns }) : /* @__PURE__ */ a3(Empty, { icon: "search", title: "No policy has a rule for this path", children: "Root tokens can always reach it. For a secret in KV version 2, check that the path has data/ after the mount." }) }),
    found.destroyers && /* @__PURE__ */ a3(Card, { title: "Who can destroy the secret", flush: true, children: found.destroyers.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Destruction", rows: found.destroyers, rowKey: ({ name }) => name, columns }) : /* @__PURE__ */ a3(Empty, { icon: "search", title: "No policy has a rule for destroying this secret", children: "Root tokens can always destroy it." }) }),
    /* @__PURE__ */ a3(ErrorNotice, { error }),
    !!data?.gaps.length && /* @__PURE__ */ a3(Notice, { title: "This list may be incomplete", children: [
      "Some users or roles in ",
      data.gaps.join(", "),
      " were not checked. This page reads up to ",
      LOGINS_MAX,
      ", from the auth methods that it supports and your token may read."
    ] }),
    /* @__PURE__ */ a3(Hints, { notes: found }),
    /* @__PURE__ */ a3("p", { class: "muted", children: "Each policy is evaluated separately. Group members inherit the group's policies. The list omits individual tokens, other namespaces, auth methods that you cannot see, and policies that an auth method gives to everyone." })
  ] });
}
function rules(reach) {
  return reach.rules.map((rule) => /* @__PURE__ */ a3("div", { children: /* @__PURE__ */ a3(RuleLink, { rule }) }, `${rule.line} ${rule.pattern}`));
}
function access({ allows: allows2, may_allow, denies }) {
  return /* @__PURE__ */ a3($, { children: [
    [...allows2, ...may_allow.map((operation) => `${operation} (with conditions)`)].join(", "),
    " ",
    denies && /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Denies" })
  ] });
}
function holders({ name: policy, groups, entities, truncated }, names2, logins) {
  const all = [
    ...groups.map(({ id, name }) => /* @__PURE__ */ a3(Item, { icon: "group", name, href: link(`groups/id/${id}`) }, id)),
    ...entities.map(({ id, name }) => /* @__PURE__ */ a3(Item, { icon: "user", name: names2.get(id) ?? name, href: link(`entities/id/${id}`) }, id)),
    ...(logins ?? []).filter(({ policies }) => policies.includes(policy)).map(({ path, icon, label }) => /* @__PURE__ */ a3(Item, { icon, name: label, href: link(path) }, path))
  ];
  if (all.length === 0) return /* @__PURE__ */ a3("span", { class: "muted", children: logins ? "None found" : "…" });
  return /* @__PURE__ */ a3($, { children: [
    all.slice(0, HOLDERS_SHOWN),
    all.length > HOLDERS_SHOWN && /* @__PURE__ */ a3("details", { children: [
      /* @__PURE__ */ a3("summary", { children: [
        all.length - HOLDERS_SHOWN,
        " more"
      ] }),
      all.slice(HOLDERS_SHOWN),
      truncated && /* @__PURE__ */ a3("span", { class: "muted", children: "The list is truncated." })
    ] })
  ] });
}

// web/access/policies.tsx
var NOTES = /* @__PURE__ */ new Map([
  ["default", "Most tokens get this policy"],
  ["root", "Allows everything"]
]);
function PoliciesPage() {
  const { path, query } = useRoute();
  const [view, ...rest] = path.split("/");
  const name = rest.join("/");
  const can = useCan([policyPath("")]);
  const tabs = (current) => {
    const kept = { path: query.get("path") ?? void 0 };
    const views = [
      { label: "Policies", href: link("policies") },
      { label: "Explain a request", href: link("policies/explain", kept) },
      can(policyPath(""), "list") && { label: "Who has access", href: link("policies/who", kept) }
    ];
    return /* @__PURE__ */ a3(Tabs, { current, tabs: views });
  };
  if (view === "new") return /* @__PURE__ */ a3(NewPolicy, {});
  if (view === "acl" && name) return /* @__PURE__ */ a3(PolicyPage, { name }, name);
  if (view === "edit" && name) return /* @__PURE__ */ a3(EditPolicy, { name }, name);
  if (view === "explain") return /* @__PURE__ */ a3(Explain, { tabs: tabs("Explain a request") });
  if (view === "who") return /* @__PURE__ */ a3(WhoCan, { tabs: tabs("Who has access") });
  return /* @__PURE__ */ a3(PolicyList, { tabs: tabs("Policies") });
}
async function loadNames2() {
  try {
    return { names: (await api.list(policyPath(""))).keys, isOwn: false };
  } catch (error) {
    if (!isForbidden(error)) throw error;
    const token = await readOwnToken();
    return { names: [.../* @__PURE__ */ new Set([...token.policies ?? [], ...token.identity_policies ?? []])].sort(), isOwn: true };
  }
}
function PolicyList({ tabs }) {
  const loaded = useLoad(loadNames2, []);
  const own = loaded.data?.isOwn ? loaded.data.names : [];
  const anyName = policyPath("new");
  const can = useCan([anyName, ...own.map(policyPath)]);
  const mayCreate = useLoad(mayWriteSomePolicy, []).data || can(anyName, "update");
  const create2 = /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: link("policies/new"), children: "New policy" });
  const item = (name) => {
    const mayRead = !loaded.data?.isOwn || can(policyPath(name), "read");
    return /* @__PURE__ */ a3(Item, { icon: "policy", name, href: mayRead && link(`policies/acl/${name}`) });
  };
  const columns = [
    { title: "Name", cell: item },
    { title: "Note", kind: "optional", cell: (name) => /* @__PURE__ */ a3("span", { class: "muted", children: NOTES.get(name) }) }
  ];
  const empty = /* @__PURE__ */ a3(Empty, { icon: "policy", title: "No policies", children: "A policy lists the paths that a token may use. Everything else is denied." });
  return /* @__PURE__ */ a3(Page, { title: "Policies", actions: mayCreate && create2, command: command(own.length ? "token lookup" : "policy list"), children: [
    tabs,
    loaded.data?.isOwn && /* @__PURE__ */ a3(Notice, { children: "Your token cannot list all policies. Only the policies attached to it are shown." }),
    /* @__PURE__ */ a3(Await, { loaded, children: ({ names: names2 }) => /* @__PURE__ */ a3(List, { what: "policies", rows: names2, rowKey: String, columns, empty }) })
  ] });
}

// web/parts/lookup.tsx
function sharedLookup(lookup) {
  const answers = /* @__PURE__ */ new Map();
  return (key) => {
    const answer = answers.get(key) ?? lookup(key);
    answers.set(key, answer);
    answer.catch(() => answers.delete(key));
    return answer;
  };
}
function LookupCell({ lookup, of, show: show2 }) {
  const { data, error } = useLoad(() => lookup(of), [of]);
  if (data !== void 0) return /* @__PURE__ */ a3($, { children: show2(data) });
  if (error === void 0) return /* @__PURE__ */ a3("span", { class: "muted", children: "…" });
  return /* @__PURE__ */ a3("span", { class: "muted", children: isForbidden(error) ? "No permission" : messageOf(error) });
}

// web/access/token.tsx
function TokenDetails({ name, onRevoked }) {
  const loaded = useLoad(() => readToken(name), [name]);
  return /* @__PURE__ */ a3(Await, { loaded, children: (token) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(
      Card,
      {
        title: /* @__PURE__ */ a3(Name, { children: tokenTitle(token) }),
        actions: /* @__PURE__ */ a3(Actions4, { token, name, onRenewed: loaded.reload, onRevoked }),
        children: /* @__PURE__ */ a3(TokenFacts, { token })
      }
    ),
    /* @__PURE__ */ a3(MetadataCard, { metadata: token.meta })
  ] }) });
}
function Expiry2({ token }) {
  return token.expire_time ? /* @__PURE__ */ a3(Time, { at: token.expire_time }) : /* @__PURE__ */ a3(Badge, { tone: "warning", children: "Never" });
}
function TokenFacts({ token }) {
  const ns = (token.namespace_path ?? "").replace(/\/$/, "");
  const kind = [token.type, token.orphan && "orphan", token.renewable ? "renewable" : "not renewable"];
  return /* @__PURE__ */ a3(
    Facts,
    {
      facts: [
        ["Policies", /* @__PURE__ */ a3(PolicyLinks, { ns, names: token.policies }, "own")],
        !!token.identity_policies?.length && [
          "Identity policies",
          /* @__PURE__ */ a3(PolicyLinks, { ns, names: token.identity_policies }, "more")
        ],
        !!token.entity_id && ["Entity", /* @__PURE__ */ a3(EntityLink, { ns, id: token.entity_id }, "entity")],
        !!token.role && ["Role", /* @__PURE__ */ a3(Name, { children: token.role }, "role")],
        ["Expires", /* @__PURE__ */ a3(Expiry2, { token }, "end")],
        !!token.period && ["Period", duration(token.period)],
        token.explicit_max_ttl > 0 && ["Explicit max TTL", duration(token.explicit_max_ttl)],
        token.num_uses > 0 && ["Uses left", String(token.num_uses)],
        !!token.bound_cidrs?.length && ["Bound CIDRs", /* @__PURE__ */ a3(Entries, { entries: token.bound_cidrs }, "cidrs")],
        ["Created", /* @__PURE__ */ a3(Time, { at: token.creation_time }, "start")],
        ["Creation path", /* @__PURE__ */ a3(Name, { children: token.path }, "path")],
        ["Type", kind.filter(Boolean).join(", ")],
        !!token.accessor && ["Accessor", /* @__PURE__ */ a3(Identifier, { value: token.accessor, what: "accessor" }, "accessor")],
        !token.orphan && ["Parent", "This token is revoked when its parent token expires or is revoked."]
      ]
    }
  );
}
function EntityLink({ id, ns }) {
  const entity = useLoad(() => api.read(identityPath("entity", id), { namespace: ns }), [id, ns]).data;
  return /* @__PURE__ */ a3(NameLink, { name: entity ? displayName(entity) : id, href: !!entity && link(`entities/id/${id}`, { ns }) });
}
function Actions4({ token, name, onRenewed, onRevoked }) {
  const [renew, revoke] = [endpoint("renew", name), endpoint("revoke", name)];
  const isOwn = revoke.endsWith("-self");
  const explain2 = isOwn ? "sys/capabilities-self" : "sys/capabilities-accessor";
  const namespace2 = isOwn ? session.value?.namespace ?? "" : route.value.namespace;
  const can = useCan([renew, revoke, explain2], namespace2);
  const logsOut = useLoad(
    async () => isOwn || (await readOwnToken()).accessor === token.accessor,
    [token.accessor]
  ).data;
  const end = async () => {
    const { warnings } = await api.write(revoke, name, { namespace: namespace2, isQuiet: logsOut });
    if (logsOut || !warnings?.length) toast(warnings?.join(" ") || "Revoked the token");
    onRevoked();
  };
  return /* @__PURE__ */ a3($, { children: [
    (isOwn || token.accessor) && can(explain2, "update") && /* @__PURE__ */ a3(Button, { href: link("policies/explain", isOwn ? {} : { for: "token", name: token.accessor }), children: "Explain a request" }),
    token.renewable && can(renew, "update") && /* @__PURE__ */ a3(RenewButton, { what: "token", path: renew, namespace: namespace2, body: name, onRenewed }),
    token.type !== "batch" && can(revoke, "update") && /* @__PURE__ */ a3(
      ConfirmButton,
      {
        verb: "Revoke",
        icon: "trash",
        title: logsOut ? "Revoke your token?" : `Revoke ${tokenTitle(token)}?`,
        onConfirm: end,
        children: [
          "This immediately revokes the token, its child tokens and all their leases.",
          " ",
          token.policies?.includes("root") && "If this is the last root token, you need the unseal or recovery keys to generate another. ",
          logsOut && "You will be logged out. ",
          "This cannot be undone."
        ]
      }
    )
  ] });
}

// web/access/root-token.ts
var hasRoot = (policies) => policies.some((name) => name.trim().toLowerCase() === "root");
async function isPermanentRoot({ policies, role, type, ttl, maxTtl, period }) {
  const isLimited = [ttl, maxTtl, period].some((duration2) => /[1-9]/.test(duration2));
  if (isLimited || route.value.namespace || type === "batch") return false;
  if (policies.length > 0 && !hasRoot(policies)) return false;
  const own = await readOwnToken().catch(unlessDenied);
  if (!hasRoot(own?.policies ?? [])) return false;
  if (!role) return true;
  const settings = await api.read(`auth/token/roles/${role}`);
  const allowed2 = settings.allowed_policies ?? [];
  if (settings.token_explicit_max_ttl || settings.token_period) return false;
  return policies.length > 0 || allowed2.length === 0 || hasRoot(allowed2);
}

// web/access/token-form.tsx
var CREATE = "auth/token/create";
var CREATE_ORPHAN = "auth/token/create-orphan";
var EMPTY = {
  name: "",
  policies: [],
  ttl: "",
  role: "",
  type: "",
  maxTtl: "",
  period: "",
  uses: "",
  isRenewable: true,
  isOrphan: false,
  hasDefault: true,
  metadata: []
};
async function loadRoles() {
  const listed = (await api.list("auth/token/roles/").catch(unlessDenied))?.keys;
  const rules2 = listed ? [] : (await loadRules(`${CREATE}/`)).rules ?? [];
  const granted = rules2.filter(({ parts, capabilities }) => parts.length === 1 && capabilities.includes("update")).flatMap(({ parts: [name], isGlob }) => name === "+" ? "*" : isGlob ? `${name}*` : name || []);
  const names2 = listed ?? [...new Set(granted)].sort();
  const can = await loadCapabilities(names2.map((name) => `${CREATE}/${name}`));
  const usable = names2.filter((name) => can(`${CREATE}/${name}`, "update"));
  return { roles: usable.filter((it) => !it.endsWith("*")), patterns: usable.filter((it) => it.endsWith("*")) };
}
function useTokenCreation() {
  const { roles = [], patterns = [] } = useLoad(loadRoles, []).data ?? {};
  const can = useCan([CREATE, CREATE_ORPHAN]);
  const isFree = can(CREATE, "update") || can(CREATE_ORPHAN, "update");
  return {
    can,
    roles,
    patterns,
    needsRole: can.isKnown && !isFree,
    isPossible: isFree || roles.length + patterns.length > 0
  };
}
function RoleField({
  roles,
  patterns,
  required,
  ...field2
}) {
  if (patterns.length > 0) {
    const help = `Your policies allow these token roles: ${[...roles, ...patterns].join(", ")}`;
    return /* @__PURE__ */ a3(SuggestField, { label: "Role", help, required, suggestions: roles, ...field2 });
  }
  const options = required ? roles : [["", "None"], ...roles];
  return roles.length > 0 ? /* @__PURE__ */ a3(SelectField, { label: "Role", options, ...field2 }) : null;
}
function toCommand3(settings) {
  const { name, policies, ttl, role, type, maxTtl, period, uses, metadata } = settings;
  const valued = { "display-name": name, ttl, role, type, "explicit-max-ttl": maxTtl, period, "use-limit": uses };
  return command(
    "token create",
    ...policies.map((policy) => `-policy=${policy}`),
    ...Object.entries(valued).map(([flag, value]) => value && `-${flag}=${value}`),
    ...metadata.map(([key, value]) => key && `-metadata=${key}=${value}`),
    !settings.isRenewable && "-renewable=false",
    settings.isOrphan && "-orphan",
    !settings.hasDefault && "-no-default-policy"
  );
}
function create(settings, can) {
  const given = (text2) => text2.trim() || void 0;
  const ownPath = settings.isOrphan && can(CREATE_ORPHAN, "update") ? CREATE_ORPHAN : CREATE;
  const path = settings.role ? `${CREATE}/${settings.role}` : ownPath;
  return api.write(path, {
    display_name: given(settings.name),
    policies: settings.policies,
    ttl: given(settings.ttl),
    type: given(settings.type),
    explicit_max_ttl: given(settings.maxTtl),
    period: given(settings.period),
    num_uses: given(settings.uses),
    no_parent: settings.isOrphan && path === CREATE || void 0,
    renewable: settings.isRenewable,
    no_default_policy: !settings.hasDefault,
    meta: toMetadata(settings.metadata)
  });
}
function NewToken() {
  const [chosen, setChosen] = s2(EMPTY);
  const [answer, setAnswer] = useResult([]);
  const { can, roles, patterns, needsRole } = useTokenCreation();
  const role = chosen.role || needsRole && patterns.length === 0 && roles[0] || "";
  const offersOrphan = !role && (can(CREATE_ORPHAN, "update") || can(CREATE, "update", "sudo"));
  const isOrphan = offersOrphan && (chosen.isOrphan || !can(CREATE, "update"));
  const settings = { ...chosen, role, isOrphan };
  const [unconfirmed, setUnconfirmed] = useResult([]);
  const issue = async (confirmed) => setAnswer(await create(confirmed, can));
  const action = useAction(async () => {
    const mayBeRoot = !can.isKnown || can(CREATE, "sudo");
    if (mayBeRoot && await isPermanentRoot(settings)) setUnconfirmed(settings);
    else await issue(settings);
  });
  useUnsaved(!answer && chosen !== EMPTY);
  const bind = (key) => ({ value: settings[key], onChange: (value) => setChosen({ ...chosen, [key]: value }) });
  return /* @__PURE__ */ a3(Page, { title: "New token", trail: [{ label: "Tokens", href: link("tokens") }], command: toCommand3(settings), children: [
    /* @__PURE__ */ a3("div", { class: "access-form stack", children: answer ? /* @__PURE__ */ a3(Result2, { answer }) : /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action, submit: "Create token", actions: /* @__PURE__ */ a3(Button, { href: link("tokens"), children: "Cancel" }), children: [
      /* @__PURE__ */ a3(
        TextField,
        {
          label: "Name",
          help: "The display name, shown in token lists and the audit log.",
          ...bind("name")
        }
      ),
      /* @__PURE__ */ a3(RoleField, { roles, patterns, required: needsRole, ...bind("role") }),
      /* @__PURE__ */ a3(
        PoliciesField,
        {
          help: "Leave empty to inherit all of your token's policies, or the role's allowed policies.",
          ...bind("policies")
        }
      ),
      /* @__PURE__ */ a3(
        TextField,
        {
          label: "Lifetime",
          help: "The token's TTL, such as 30m or 24h. Leave empty for the default.",
          ...bind("ttl")
        }
      ),
      offersOrphan && /* @__PURE__ */ a3(
        CheckField,
        {
          label: "Orphan token",
          help: "An orphan outlives your own token. Use one for an application.",
          ...bind("isOrphan")
        }
      ),
      !isOrphan && /* @__PURE__ */ a3(ParentNotice, { subject: role ? "Unless the role creates orphans, the new token" : "The new token" }),
      /* @__PURE__ */ a3(MoreSettings, { bind })
    ] }) }) }),
    unconfirmed && /* @__PURE__ */ a3(
      ConfirmDialog,
      {
        title: "Create a root token that never expires?",
        verb: "Create root token",
        onConfirm: () => issue(unconfirmed),
        onClose: () => setUnconfirmed(void 0),
        children: "This token can do everything until it is revoked. To limit it, cancel and choose policies or a lifetime."
      }
    )
  ] });
}
function MoreSettings({ bind }) {
  const types = [
    ["", "Default"],
    ["service", "Service"],
    ["batch", "Batch: not stored, cannot be renewed or revoked"]
  ];
  return /* @__PURE__ */ a3("details", { children: [
    /* @__PURE__ */ a3("summary", { children: "More settings" }),
    /* @__PURE__ */ a3("div", { class: "stack", children: [
      /* @__PURE__ */ a3(SelectField, { label: "Type", options: types, ...bind("type") }),
      /* @__PURE__ */ a3(TextField, { label: "Explicit max TTL", help: "A hard limit that renewals cannot extend.", ...bind("maxTtl") }),
      /* @__PURE__ */ a3(
        TextField,
        {
          label: "Period",
          help: "A periodic token stays valid as long as it is renewed within each period.",
          ...bind("period")
        }
      ),
      /* @__PURE__ */ a3(TextField, { label: "Number of uses", type: "number", help: "Leave empty for unlimited uses.", ...bind("uses") }),
      /* @__PURE__ */ a3(CheckField, { label: "Renewable", ...bind("isRenewable") }),
      /* @__PURE__ */ a3(CheckField, { label: "Attach the default policy", ...bind("hasDefault") }),
      /* @__PURE__ */ a3(MetadataField, { ...bind("metadata") })
    ] })
  ] });
}
function Result2({ answer }) {
  const token = answer.auth;
  const status = _2(null);
  y2(() => status.current?.focus(), []);
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("div", { ref: status, class: "outcome", role: "status", tabIndex: -1, children: /* @__PURE__ */ a3(Notice, { tone: "good", title: "Copy the token now", children: "It cannot be shown again after you leave this page." }) }),
    !token.orphan && /* @__PURE__ */ a3(ParentNotice, { subject: "This token" }),
    /* @__PURE__ */ a3(Warnings, { warnings: answer.warnings }),
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          [
            "Token",
            /* @__PURE__ */ a3("span", { class: "access-fit", children: /* @__PURE__ */ a3(Masked, { value: token.client_token, what: "token" }) }, "token")
          ],
          !!token.accessor && ["Accessor", /* @__PURE__ */ a3(Identifier, { value: token.accessor, what: "accessor" }, "accessor")],
          ["Policies", /* @__PURE__ */ a3(Entries, { entries: token.policies }, "policies")],
          ["Lifetime", token.lease_duration ? duration(token.lease_duration) : "Unlimited"],
          ["Type", `${token.token_type}, ${token.orphan ? "orphan" : "child of your token"}`],
          token.num_uses > 0 && ["Number of uses", String(token.num_uses)]
        ]
      }
    ) }),
    /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(Button, { kind: "primary", href: link("tokens"), children: "Done" }) })
  ] });
}

// web/access/tokens.tsx
var ALL = "auth/token/accessors/";
var BY_ACCESSOR = "auth/token/lookup-accessor";
var BY_TOKEN = "auth/token/lookup";
var SEARCHED_MAX = 1e3;
var CONCURRENT_LOOKUPS = 4;
function TokensPage() {
  const [view, accessor] = useRoute().path.split("/");
  const can = useCan([ALL, BY_ACCESSOR, BY_TOKEN]);
  const mayList = can(ALL, "list", "sudo");
  if (view === "new") return /* @__PURE__ */ a3(NewToken, {});
  if (view === "accessor" && accessor) {
    const back = link(mayList ? "tokens/all" : "tokens");
    return /* @__PURE__ */ a3(
      Page,
      {
        title: "Token",
        trail: [{ label: "Tokens", href: back }],
        command: command("token lookup", "-accessor", ...operand(accessor)),
        children: /* @__PURE__ */ a3(TokenDetails, { name: { accessor }, onRevoked: () => go(back) }, accessor)
      }
    );
  }
  if (view === "all") {
    return /* @__PURE__ */ a3(Overview2, { can, tab: "All tokens", command: command("list", ALL), children: /* @__PURE__ */ a3(AllTokens, { mayLookUp: can(BY_ACCESSOR, "update") }) });
  }
  if (view === "lookup") return /* @__PURE__ */ a3(LookupPage, { can });
  return /* @__PURE__ */ a3(Overview2, { can, tab: "My token", command: command("token lookup"), children: /* @__PURE__ */ a3(TokenDetails, { name: {}, onRevoked: () => session.set(void 0) }) });
}
function Overview2(props) {
  const { can, tab } = props;
  const create2 = useTokenCreation().isPossible && /* @__PURE__ */ a3(Button, { kind: tab === "Look up" ? void 0 : "primary", icon: "plus", href: link("tokens/new"), children: "New token" });
  const others = [
    can(ALL, "list", "sudo") && { label: "All tokens", href: link("tokens/all") },
    (can(BY_ACCESSOR, "update") || can(BY_TOKEN, "update")) && { label: "Look up", href: link("tokens/lookup") }
  ];
  return /* @__PURE__ */ a3(Page, { title: "Tokens", actions: create2, command: props.command, children: [
    /* @__PURE__ */ a3(Tabs, { current: tab, tabs: [{ label: "My token", href: link("tokens") }, ...others] }),
    props.children
  ] });
}
async function loadTitles(accessors, read2, signal) {
  const [queue, titles] = [accessors.slice(0, SEARCHED_MAX), /* @__PURE__ */ new Map()];
  const add2 = (accessor) => read2(accessor).then(
    (token) => titles.set(accessor, tokenTitle(token)),
    // The token may have expired since the list was loaded.
    (error) => hasStatus(error, 400, 403, 404) || Promise.reject(error)
  );
  while (queue.length > 0 && !signal.aborted) await Promise.all(queue.splice(0, CONCURRENT_LOOKUPS).map(add2));
  return titles;
}
function AllTokens({ mayLookUp }) {
  const loaded = useLoad(() => api.list(ALL), []);
  const own = useLoad(readOwnToken, []).data?.accessor;
  const filter = s2("");
  const read2 = A2(() => sharedLookup((accessor) => readToken({ accessor })), []);
  const searched = mayLookUp && filter[0] && loaded.data?.keys || [];
  const titles = useLoad((signal) => loadTitles(searched, read2, signal), [searched.length, loaded.loadedAt]);
  const text2 = (accessor) => `${accessor}
${titles.data?.get(accessor) ?? ""}`;
  const detail = (title, show2, kind) => mayLookUp && { title, kind, cell: (accessor) => /* @__PURE__ */ a3(LookupCell, { lookup: read2, of: accessor, show: show2 }) };
  const first = (accessor) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("span", { class: "mono", children: /* @__PURE__ */ a3(NameLink, { name: accessor, href: mayLookUp && link(`tokens/accessor/${accessor}`) }) }),
    " ",
    accessor === own && /* @__PURE__ */ a3(Badge, { tone: "info", children: "Yours" })
  ] });
  const columns = [
    detail("Name", (token) => /* @__PURE__ */ a3(Name, { children: tokenTitle(token) })),
    { title: "Accessor", cell: first },
    detail("Policies", (token) => /* @__PURE__ */ a3(Entries, { entries: token.policies ?? [] }), "optional"),
    detail("Expires", (token) => /* @__PURE__ */ a3(Expiry2, { token }), "optional")
  ];
  const empty = /* @__PURE__ */ a3(Empty, { icon: "token", title: "No tokens in this namespace", children: 'A login or "New token" creates one. Batch tokens are not listed.' });
  return /* @__PURE__ */ a3(Await, { loaded, children: ({ keys }) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(List, { what: "tokens", rows: keys, rowKey: String, pageSize: 20, ...{ columns, filter, empty, text: text2 } }),
    /* @__PURE__ */ a3(Await, { loaded: titles, children: () => searched.length > SEARCHED_MAX && /* @__PURE__ */ a3(Notice, { tone: "warning", children: [
      "The filter searches all accessors, but only the names of the first ",
      SEARCHED_MAX,
      " tokens."
    ] }) })
  ] }) });
}
function LookupPage({ can }) {
  const kinds = [can(BY_ACCESSOR, "update") && "Accessor", can(BY_TOKEN, "update") && "Token"].filter(
    (kind2) => kind2 !== false
  );
  const [chosen, setChosen] = s2();
  const [typed, setTyped] = s2("");
  const [token, setToken] = s2();
  const kind = chosen ?? kinds[0] ?? "Accessor";
  const isToken = kind === "Token";
  const action = useAction(async () => {
    const text2 = typed.trim();
    setToken(void 0);
    const found = await readToken(isToken ? { token: text2 } : { accessor: text2 });
    if (isToken) setToken(text2);
    else go(link(`tokens/accessor/${found.accessor}`));
  }, [kind, typed]);
  return /* @__PURE__ */ a3(Overview2, { can, tab: "Look up", command: command("token lookup", !isToken && "-accessor", kind.toUpperCase()), children: [
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action, submit: "Look up", children: /* @__PURE__ */ a3("div", { class: "columns", children: [
      kinds.length > 1 && /* @__PURE__ */ a3(SelectField, { label: "Find by", options: kinds, value: kind, onChange: setChosen }),
      /* @__PURE__ */ a3(TextField, { label: kind, type: isToken ? "password" : "text", required: true, value: typed, onChange: setTyped })
    ] }) }) }),
    isToken && token === typed.trim() && token && /* @__PURE__ */ a3(TokenDetails, { name: { token }, onRevoked: () => setToken(void 0) })
  ] });
}

// web/cluster/readings.ts
var ROOT = { namespace: "" };
var LEADER_MS = 1e3;
var REPORT_MS = 2e3;
var DETAILS_MS = 5e3;
var RARE_MS = 3e4;
var GRACE_MS = 8e3;
var TIMEOUT_MS2 = 7e4;
var SECOND_ASK_MS = 5500;
var withToken = (path, signal) => api.read(path, { ...ROOT, signal });
var withoutToken = (path, signal) => sendJson("GET", path, { signal });
async function readReport(path, signal) {
  try {
    return await withToken(path, signal);
  } catch (error) {
    if (!hasStatus(error, 503) || !isObject(error.body) || !isObject(error.body.data)) throw error;
    return { ...error.body.data, isLocal: true };
  }
}
function readReportSoon(path, signal) {
  if (nodeStatus.value.seal?.storage_placement !== "clustered") return readReport(path, signal);
  const done = new AbortController();
  const ask3 = () => readReport(path, AbortSignal.any([signal, done.signal]));
  let timer2;
  const second = new Promise((resolve) => {
    timer2 = setTimeout(resolve, SECOND_ASK_MS);
  }).then(ask3);
  return Promise.race([ask3(), second]).finally(() => {
    clearTimeout(timer2);
    done.abort();
  });
}
function useReading(path, everyMs, read2) {
  const [wasDenied, setDenied] = s2(false);
  const load = (signal) => read2(path, AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS2)]));
  const loaded = useLoad(load, [path], wasDenied ? void 0 : everyMs);
  const isDenied = hasStatus(loaded.error, 403);
  y2(() => setDenied(isDenied), [isDenied]);
  const { isReachable } = useStore(nodeStatus);
  const data = isDenied ? void 0 : loaded.data;
  const isLate = Date.now() - (loaded.loadedAt ?? 0) > everyMs + GRACE_MS;
  const isOld = data !== void 0 && (isLate || !isReachable || loaded.error !== void 0);
  return { ...loaded, path, data, isDenied, isOld };
}
function useClock() {
  const [, setNow] = s2(0);
  y2(() => {
    const timer2 = setInterval(() => setNow(Date.now()), 1e3);
    return () => clearInterval(timer2);
  }, []);
}
function disagree(leader, report) {
  if (!leader?.ha_enabled || !report || report.isLocal) return false;
  const { leader_address = "", leader_cluster_address } = leader;
  const active = report.nodes.find(({ role }) => role === "active");
  return leader_cluster_address ? active?.cluster_address !== leader_cluster_address : active?.api_address !== leader_address;
}
function useCluster() {
  useClock();
  const { seal, isReachable } = useStore(nodeStatus);
  const leader = useReading("sys/leader", LEADER_MS, withoutToken);
  const report = useReading("sys/ha-status/connectivity", REPORT_MS, readReportSoon);
  const sealHealth = useReading("sys/seal-backend-status", DETAILS_MS, withoutToken);
  const details = {
    seals: useReading("sys/seals", RARE_MS, withToken),
    plugins: useReading("sys/plugins/runtime", DETAILS_MS, withToken),
    snapshots: useReading("sys/storage/raft/snapshot-status", DETAILS_MS, withToken),
    replication: useReading("sys/replication/status", REPORT_MS, withToken)
  };
  const active = leader.data && `${leader.data.leader_address} ${leader.data.leader_cluster_address}`;
  const lastActive = _2(active);
  y2(() => {
    if (lastActive.current) {
      for (const it of [report, ...Object.values(details)]) if (!it.isDenied) it.reload();
    }
    lastActive.current = active;
  }, [active]);
  const isFailingOver = disagree(leader.data, report.data);
  report.isOld ||= isFailingOver;
  if (report.data?.isLocal) for (const it of Object.values(details)) it.isOld = it.data !== void 0;
  return { seal, isReachable, isFailingOver, leader, report, sealHealth, ...details };
}

// web/cluster/peer.tsx
var CREDENTIALS2 = "sys/peers/credentials";
function PeerDialog(props) {
  const [addresses, setAddresses] = s2([]);
  const [credential, setCredential] = useResult([]);
  const create2 = useAction(
    async () => setCredential((await api.write(CREDENTIALS2, { addresses }, ROOT)).data)
  );
  return /* @__PURE__ */ a3(Dialog, { title: "Add a node", onClose: props.onClose, children: credential ? /* @__PURE__ */ a3(Created, { credential, ...props }) : /* @__PURE__ */ a3(Form, { action: create2, submit: "Create join token", actions: /* @__PURE__ */ a3(Button, { onClick: props.onClose, children: "Cancel" }), children: [
    /* @__PURE__ */ a3("p", { children: "A join token lets one node join this cluster. It expires after 15 minutes." }),
    /* @__PURE__ */ a3(
      ListField,
      {
        label: "Join address (optional)",
        help: "Set this if the new node connects through a load balancer. Defaults to the nodes' addresses.",
        placeholder: "https://strongroom.example.com:8200",
        split: wordsOf,
        value: addresses,
        onChange: setAddresses
      }
    ),
    /* @__PURE__ */ a3(Command, { text: rootCommand("operator peer create", addresses.length > 0 && `-join-address=${addresses}`) })
  ] }) });
}
function Created({ credential, mayRevoke, onClose }) {
  const revoke = useAction(async () => {
    await api.remove(`${CREDENTIALS2}/${credential.id}`, ROOT);
    toast("Revoked the join token");
    onClose();
  });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("p", { children: "Copy the join token now. It is shown only once, and anyone who has it can add a node." }),
    /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          ["Join token", /* @__PURE__ */ a3(Masked, { value: credential.peer_credential, what: "join token" }, "value")],
          ["Expires", /* @__PURE__ */ a3(Time, { at: credential.expire_time }, "time")],
          ["Addresses", /* @__PURE__ */ a3(Entries, { entries: credential.addresses }, "addresses")]
        ]
      }
    ),
    /* @__PURE__ */ a3("p", { children: "Run this on the new node:" }),
    /* @__PURE__ */ a3(Command, { text: rootCommand("operator setup -join=JOIN_TOKEN") }),
    /* @__PURE__ */ a3(ErrorNotice, { error: revoke.error }),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { kind: "primary", onClick: onClose, children: "Done" }),
      mayRevoke && /* @__PURE__ */ a3(Button, { busy: revoke.isBusy, onClick: revoke.run, children: "Revoke" })
    ] })
  ] });
}

// web/cluster/actions.tsx
var SNAPSHOT = "sys/storage/raft/snapshot";
var ANY_CREDENTIAL = `${CREDENTIALS2}/id`;
async function downloadSnapshot() {
  const response = await api.raw("GET", SNAPSHOT, { ...ROOT, signal: new AbortController().signal });
  const broken = new Error("The snapshot download was interrupted, and nothing was saved. Try again.");
  const file = await response.blob().catch(() => Promise.reject(broken));
  download(`strongroom-${(/* @__PURE__ */ new Date()).toISOString().replace(/[-:]|\.\d+/g, "")}.snap`, file);
  toast(`Downloaded a snapshot (${size(file.size)})`);
}
async function saveSnapshot({ snapshots }) {
  await downloadSnapshot();
  if (!snapshots.isDenied) snapshots.reload();
}
function Actions5({ cluster, snapshot }) {
  const can = useCan(["sys/step-down", "sys/seal", CREDENTIALS2, ANY_CREDENTIAL, SNAPSHOT], "");
  const [dialog, setDialog] = s2();
  const close2 = () => setDialog(void 0);
  const leader = cluster.leader.data;
  const isForeign = Boolean(session.value?.namespace) && !cluster.report.data;
  const may = (path) => !isForeign && can(path, "update", "sudo");
  const isActive = leader?.is_self || leader?.ha_enabled === false;
  return /* @__PURE__ */ a3($, { children: [
    !isForeign && can(SNAPSHOT, "read") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "download", busy: snapshot.isBusy, onClick: snapshot.run, children: "Download snapshot" }),
    leader?.ha_enabled && may(CREDENTIALS2) && /* @__PURE__ */ a3(Button, { icon: "plus", onClick: () => setDialog("peer"), children: "Add a node" }),
    leader?.ha_enabled && may("sys/step-down") && /* @__PURE__ */ a3(Button, { onClick: () => setDialog("step-down"), children: "Step down" }),
    isActive && may("sys/seal") && /* @__PURE__ */ a3(Button, { onClick: () => setDialog("seal"), children: "Seal" }),
    dialog === "step-down" && /* @__PURE__ */ a3(StepDownDialog, { cluster, onClose: close2 }),
    dialog === "seal" && /* @__PURE__ */ a3(SealDialog, { cluster, onClose: close2 }),
    dialog === "peer" && /* @__PURE__ */ a3(PeerDialog, { mayRevoke: can(ANY_CREDENTIAL, "delete", "sudo"), onClose: close2 })
  ] });
}
function NoSuccessor({ cluster: { report, leader } }) {
  const hasStandby = report.data?.nodes.some(
    (it) => it.role === "standby" && it.voter !== false && !it.connection_error
  );
  if (hasStandby !== false && leader.data?.ha_enabled) return null;
  return /* @__PURE__ */ a3(Notice, { tone: "warning", children: "No standby can take over. No requests are served until this node is active again." });
}
function Differences({ cluster: { report } }) {
  const nodes = report.data?.nodes ?? [];
  const lines = nodes.flatMap(
    (node) => (node.readiness?.differences ?? []).map(({ message }) => `${node.name}: ${message}`)
  );
  return /* @__PURE__ */ a3($, { children: lines.map((line) => /* @__PURE__ */ a3(Notice, { tone: "warning", children: line }, line)) });
}
function StepDownDialog({ cluster, onClose }) {
  const stepDown = async () => {
    await api.write("sys/step-down", {}, ROOT);
    toast("The active node is stepping down");
    cluster.leader.reload();
  };
  return /* @__PURE__ */ a3(ConfirmDialog, { verb: "Step down", title: "Step down the active node?", harmless: true, onConfirm: stepDown, onClose, children: /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3("p", { children: "The active node becomes a standby, and does not try to become active for 10 seconds." }),
    /* @__PURE__ */ a3(NoSuccessor, { cluster }),
    /* @__PURE__ */ a3(Differences, { cluster }),
    /* @__PURE__ */ a3(Command, { text: rootCommand("operator step-down") })
  ] }) });
}
function SealDialog({ cluster, onClose }) {
  const seal = async () => {
    await api.write("sys/seal", {}, ROOT);
    void refreshStatus();
  };
  const remedy = cluster.seal?.recovery_seal ? "restart it, or enter the recovery keys" : "enter the unseal keys";
  return /* @__PURE__ */ a3(ConfirmDialog, { verb: "Seal", title: "Seal this node?", onConfirm: seal, onClose, children: /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3("p", { children: [
      "The node removes its keys from memory and rejects requests until you ",
      remedy,
      ".",
      cluster.leader.data?.ha_enabled && " The other nodes stay unsealed."
    ] }),
    /* @__PURE__ */ a3(NoSuccessor, { cluster }),
    /* @__PURE__ */ a3(Differences, { cluster }),
    /* @__PURE__ */ a3(Command, { text: rootCommand("operator seal") })
  ] }) });
}

// web/cluster/model.ts
var FORMS = { bundled: "Bundled", native: "Native plugin", wasm: "WASM plugin" };
function formOf({ kind, loader }) {
  if (loader === "program") return kind === "seal" ? "OpenBao KMS plugin" : "Vault plugin";
  return FORMS[loader] ?? loader;
}
function hostOf(address) {
  return address.replace(/^https?:\/\//, "");
}
function isSilent(node) {
  const mayBeSilent = node.role === "unknown" || node.role === "witness";
  return mayBeSilent && node.round_trip_ms === null && node.connection_error !== null;
}
function roleOf(node) {
  if (isSilent(node)) return "unreachable";
  return node.role === "standby" && node.voter === false ? "non-voter" : node.role;
}
function releaseOf(version) {
  return version.replace(/^.*\+strongroom\./, "");
}
function latency(microseconds) {
  const value = toNumber(microseconds);
  const [number, unit] = value < 1e3 ? [value, "µs"] : value < 1e6 ? [value / 1e3, "ms"] : [value / 1e6, "s"];
  return `${number < 10 ? number.toFixed(1) : Math.round(number)} ${unit}`;
}
function capitalized(text2) {
  return text2.charAt(0).toUpperCase() + text2.slice(1);
}

// web/cluster/changes.tsx
var CHANGES_MAX = 8;
var TEXTS3 = /* @__PURE__ */ new Map([
  ["unreachable", "is unreachable"],
  ["standby", "is a standby"],
  ["non-voter", "is a non-voting standby"],
  ["witness", "is a witness"],
  ["outside", "is not a member"],
  ["unknown", "has an unknown role"],
  ["removed", "has left the cluster"]
]);
function useChanges(report) {
  const [changes2, setChanges] = s2([]);
  const known = _2(void 0);
  y2(() => {
    if (!report || report.isLocal && !report.nodes[0]?.node_id) return;
    const roles = new Map(report.nodes.map((node) => [node.name, roleOf(node)]));
    const before = known.current ?? roles;
    known.current = roles;
    const names2 = [.../* @__PURE__ */ new Set([...before.keys(), ...roles.keys()])];
    const fresh = names2.filter((name) => before.get(name) !== roles.get(name)).map((name) => ({ at: /* @__PURE__ */ new Date(), name, role: roles.get(name) ?? "removed" }));
    if (fresh.length > 0) setChanges((last) => [...fresh, ...last].slice(0, CHANGES_MAX));
  }, [report]);
  return changes2;
}
function Changes({ report }) {
  const changes2 = useChanges(report);
  if (changes2.length === 0) return null;
  return /* @__PURE__ */ a3(Card, { title: "Changes", actions: /* @__PURE__ */ a3("span", { class: "cluster-small", children: "Since you opened this page" }), children: /* @__PURE__ */ a3("ul", { class: "cluster-changes", "aria-label": "Changes", children: changes2.map(({ at, name, role }) => /* @__PURE__ */ a3("li", { children: [
    /* @__PURE__ */ a3("time", { class: "muted", dateTime: at.toISOString(), children: at.toLocaleTimeString() }),
    " ",
    /* @__PURE__ */ a3(Name, { children: name }),
    " ",
    TEXTS3.get(role) ?? `is ${role}`
  ] }, `${at.getTime()} ${name}`)) }) });
}

// web/cluster/links.ts
function rolesOf({ dr, performance }) {
  const all = [["DR", dr]];
  if (dr.mode !== "secondary") all.push(["performance", performance]);
  return all.filter(([, { mode }]) => mode !== "disabled");
}
function stateOf({ state, copy: copy2 }, isConnected) {
  if (!isConnected) return "disconnected";
  if (copy2) return "copying";
  return state === "stream-wals" ? "streaming" : "catching up";
}
function progressOf(progress) {
  return {
    lagCommits: progress.lag_commits ?? 0,
    lagSeconds: toNumber(progress.lag_seconds ?? 0),
    copy: progress.copy,
    readiness: progress.readiness
  };
}
function linksOf(kind, status) {
  if (status.mode === "secondary") {
    const primary = status.primaries?.[0];
    const name = hostOf(primary?.api_address || status.primary_cluster_addr || "unknown");
    const state = stateOf(status, status.connection_state === "ready");
    return [{ name, role: `${kind} primary`, state, lastContact: primary?.last_heartbeat, ...progressOf(status) }];
  }
  return (status.secondaries ?? []).map((secondary) => ({
    name: secondary.node_id,
    secondaryId: secondary.node_id,
    role: `${kind} secondary`,
    state: secondary.pending ? "has not joined" : stateOf(secondary, secondary.connection_status === "connected"),
    lastContact: secondary.last_heartbeat,
    ...progressOf(secondary)
  }));
}

// web/cluster/findings.ts
var OVERDUE_INTERVALS = 1.5;
function toneOf({ severity }) {
  if (severity === "note") return "info";
  return severity === "warning" ? "warning" : "bad";
}
function ofReport({ report, leader }) {
  if (!report.data || !leader.data) return [];
  const all = report.data.findings;
  if (leader.data.ha_enabled) return all;
  return all.filter(({ code }) => code !== "no-ha-lock").map((finding) => ({ ...finding, nodes: [] }));
}
function ofStatus({ report, seal, sealHealth, replication }) {
  if (report.data && !report.data.isLocal && !report.isOld) return [];
  const failing = (sealHealth.data?.backends ?? []).filter(({ healthy }) => !healthy && seal?.sealed);
  const message = "the seal does not work; check the node's log for the cause";
  return [
    ...(seal?.warnings ?? []).map((message2) => ({ severity: "problem", message: message2 })),
    ...failing.map(({ name }) => ({ severity: "problem", subject: `Seal ${name}`, message })),
    ...(replication.data ? rolesOf(replication.data) : []).flatMap(([kind, status]) => ofReplication(kind, status))
  ];
}
function ofSeals({ sealHealth, seal }) {
  const message = "the seal has no copy of the root key yet; configure this seal on all nodes, and check the active node's log";
  const found = (sealHealth.data?.backends ?? []).filter(({ healthy, configured }) => healthy && !configured).map(({ name }) => ({ severity: "warning", subject: `Seal ${name}`, message }));
  const migration = 'a seal migration is not complete; run "strongroom operator unseal -migrate" on each node';
  return seal?.migration ? [...found, { severity: "warning", message: migration }] : found;
}
function ofPlugins({ plugins, seal }) {
  const failed = (plugins.data?.plugins ?? []).filter(({ reload_error }) => reload_error);
  const found = failed.map(({ name, reload_error }) => {
    const message = `the reload failed, so the old version still runs; ${reload_error}. Correct this, and send SIGHUP`;
    return { severity: "warning", subject: `Plugin ${name}`, message };
  });
  const inMemory = "the data is only in memory and is lost when the server stops; use the Raft storage backend in production";
  return seal?.storage_placement === "memory" ? [...found, { severity: "note", message: inMemory }] : found;
}
function hasProblem({ consecutive_errors, last_snapshot_start, interval }) {
  const age = (Date.now() - Date.parse(last_snapshot_start ?? "")) / 1e3;
  return consecutive_errors > 0 || age > interval * OVERDUE_INTERVALS;
}
function ofReplication(kind, status) {
  const problems = new Map((status.problems ?? []).map((it) => [`${it.code} ${it.secondary_id}`, it]));
  const warnings = new Map((status.warnings ?? []).map((it) => [`${it.secondary_id} ${it.message}`, it]));
  return [...problems.values(), ...warnings.values()].map(
    ({ code, secondary_id, message }) => ({
      severity: code !== "link" && problems.has(`${code} ${secondary_id}`) ? "problem" : "warning",
      subject: capitalized(secondary_id ? `${kind} secondary ${secondary_id}` : `${kind} replication`),
      message: message ?? "there is a problem; log in with a root namespace token for details"
    })
  );
}
function findingsOf(cluster) {
  const all = [ofReport, ofStatus, ofSeals, ofPlugins].flatMap((find) => find(cluster));
  return ["bad", "warning", "info"].flatMap((tone) => all.filter((finding) => toneOf(finding) === tone));
}
function withoutReport({ isReachable, isFailingOver, leader, report }) {
  const unknown = (text2) => ({ tone: "warning", title: "State unknown", text: text2 });
  if (!isReachable || hasStatus(leader.error, 0)) {
    return unknown(
      "The node that serves this page is not responding. Open the page on another node, or start this one."
    );
  }
  if (report.data?.isLocal && !report.isOld) {
    const seesActive = report.data.nodes.some(({ role }) => role === "active");
    const title = seesActive ? "This node cannot use the active node" : "No node is active";
    return { tone: "bad", title, text: "Requests to this node fail. The diagram shows its own view of the cluster." };
  }
  if (leader.data?.ha_enabled && !leader.data.leader_address) {
    return {
      tone: "warning",
      title: "Waiting for an active node",
      text: "Requests are held until this node finds an active node."
    };
  }
  if (isFailingOver) {
    return { tone: "warning", title: "Failover", text: "Another node is active now. Waiting for its first report." };
  }
  if (report.error !== void 0 && !report.isDenied) return unknown(capitalized(messageOf(report.error)));
  return void 0;
}
function verdictOf(cluster, findings) {
  const { leader, report, sealHealth, plugins } = cluster;
  const outage = withoutReport(cluster);
  if (outage) return outage;
  const problems = findings.filter(({ severity }) => severity !== "note");
  const isSingle = leader.data?.ha_enabled === false;
  const role = leader.data?.is_self ? "This node is active." : "This node is a standby, and another node is active.";
  const single = "This is a single server without an HA lock, so no other node can take over.";
  const text2 = isSingle ? single : !report.isOld && report.data?.survives || (leader.data && !leader.isOld ? role : "");
  if (problems[0]) return { tone: toneOf(problems[0]), title: count(problems.length, "problem"), text: text2 };
  if (report.isDenied) return { tone: "info", title: "Unsealed", text: text2 };
  if (!report.data || !leader.data || report.isOld || leader.isOld)
    return { tone: "info", title: "Checking the nodes…", text: text2 };
  if (report.data.nodes.some(({ readiness }) => readiness?.state === "not-checked"))
    return { tone: "info", title: "Not all standbys have been checked", text: text2 };
  const isComplete = [sealHealth, plugins].every(({ data, isOld }) => data && !isOld);
  return { tone: "good", title: isComplete ? "Healthy" : "The nodes are healthy", text: text2 };
}

// web/cluster/readiness.tsx
var TONES = { ready: "good", differs: "warning", "not-ready": "bad", "not-checked": "info" };
function ReadinessBadge({ readiness }) {
  if (!readiness) return null;
  return /* @__PURE__ */ a3("span", { title: readiness.reason ?? "Whether it can take over without affecting clients", children: /* @__PURE__ */ a3(Badge, { tone: TONES[readiness.state], children: capitalized(readiness.state.replace("-", " ")) }) });
}

// web/cluster/section.tsx
function Age({ reading }) {
  if (!reading.isOld) return null;
  return /* @__PURE__ */ a3(Badge, { tone: "warning", children: [
    "As of ",
    roughDuration((Date.now() - (reading.loadedAt ?? 0)) / 1e3),
    " ago"
  ] });
}
function Failure({
  what,
  reading: { path, error },
  sudo
}) {
  if (!isForbidden(error)) {
    return /* @__PURE__ */ a3("p", { class: "cluster-remark", children: [
      /* @__PURE__ */ a3(Icon, { name: "alert" }),
      /* @__PURE__ */ a3("span", { class: "message", children: messageOf(error).slice(0, 2e3) })
    ] });
  }
  return /* @__PURE__ */ a3("p", { class: "cluster-remark", children: [
    /* @__PURE__ */ a3(Icon, { name: "lock" }),
    /* @__PURE__ */ a3("span", { children: [
      "Your token cannot read ",
      what,
      ". It needs ",
      sudo ? "read and sudo" : "read",
      " on ",
      /* @__PURE__ */ a3("code", { children: path }),
      " in the root namespace."
    ] })
  ] });
}
function Sentence({ children }) {
  const parts = children.slice(0, 2e3).replace(/"(strongroom [^"]+)"/g, "`$1`").split(/`([^`]+)`/);
  return /* @__PURE__ */ a3($, { children: parts.map((part, index) => index % 2 === 1 ? /* @__PURE__ */ a3("code", { children: part }, part) : part) });
}
function Section2({ title, what, sudo, hint, reading, children }) {
  const { data, error, isOld } = reading;
  const aside = isOld ? /* @__PURE__ */ a3(Age, { reading }) : data && hint && /* @__PURE__ */ a3("span", { class: "cluster-small", children: hint });
  return /* @__PURE__ */ a3(Card, { title, actions: aside, flush: true, children: [
    data !== void 0 && children(data),
    data === void 0 && error === void 0 && /* @__PURE__ */ a3(Loading, {}),
    data === void 0 && error !== void 0 && /* @__PURE__ */ a3(Failure, { ...{ what, reading, sudo } })
  ] });
}

// web/cluster/details.tsx
function Item2({ name, detail, children }) {
  return /* @__PURE__ */ a3("li", { children: [
    /* @__PURE__ */ a3("span", { children: [
      /* @__PURE__ */ a3(Name, { children: name }),
      /* @__PURE__ */ a3("span", { class: "cluster-small", children: /* @__PURE__ */ a3(Prose, { children: detail }) })
    ] }),
    /* @__PURE__ */ a3("span", { class: "row", children })
  ] });
}
function SealState({ health }) {
  if (!health) return /* @__PURE__ */ a3(Badge, { children: "Not tested" });
  if (health.healthy)
    return health.configured ? /* @__PURE__ */ a3(Badge, { tone: "good", children: "Healthy" }) : /* @__PURE__ */ a3(Badge, { tone: "warning", children: "Not ready" });
  return /* @__PURE__ */ a3(Badge, { tone: "bad", children: [
    "Failed ",
    /* @__PURE__ */ a3(Time, { at: health.unhealthy_since })
  ] });
}
function SealsCard({ cluster: { sealHealth, seals } }) {
  const stored = new Map(Object.entries(seals.data?.key_info ?? {}));
  const describe3 = (name) => {
    const { type, secret_threshold, secret_shares, key_id, recovery_key_id } = stored.get(name) ?? {};
    if (type === "shamir") return `Needs ${secret_threshold} of ${count(secret_shares ?? 0, "unseal key")}`;
    const key = key_id ? `, KMS key ${key_id}` : "";
    const recovery = recovery_key_id && recovery_key_id !== key_id ? ` (recovery key: ${recovery_key_id})` : "";
    return type ? `Auto-unseal with ${type}${key}${recovery}` : "";
  };
  return /* @__PURE__ */ a3(Section2, { title: "Seals", what: "the seals", hint: "Reported by this node", reading: sealHealth, children: ({ backends }) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("ul", { class: "cluster-items", "aria-label": "Seals", children: [.../* @__PURE__ */ new Set([...backends.map(({ name }) => name), ...stored.keys()])].map((name) => /* @__PURE__ */ a3(Item2, { name, detail: describe3(name), children: /* @__PURE__ */ a3(SealState, { health: backends.find((backend) => backend.name === name) }) }, name)) }),
    seals.isDenied && /* @__PURE__ */ a3(Failure, { what: "the seal types", reading: seals, sudo: true })
  ] }) });
}
var NEW_SCHEDULE = rootCommand(
  "write sys/storage/raft/snapshot-auto/config/daily interval=24h retain=7 path_prefix=DIRECTORY"
);
function SnapshotsCard({ cluster: { snapshots } }) {
  return /* @__PURE__ */ a3(Section2, { title: "Snapshots", what: "the snapshots", sudo: true, reading: snapshots, children: ({ schedules, last_download }) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("ul", { class: "cluster-items", "aria-label": "Snapshots", children: [
      Object.entries(schedules).map(([name, schedule]) => /* @__PURE__ */ a3(Item2, { name, detail: `Automatic, every ${duration(schedule.interval)}`, children: [
        !snapshots.isOld && hasProblem(schedule) && /* @__PURE__ */ a3(Badge, { tone: "warning", children: schedule.consecutive_errors > 0 ? "Failing" : "Overdue" }),
        schedule.last_snapshot_start ? /* @__PURE__ */ a3(Time, { at: schedule.last_snapshot_start }) : "None yet"
      ] }, name)),
      /* @__PURE__ */ a3(Item2, { name: "Last download", detail: "Since the last failover or restart", children: last_download ? /* @__PURE__ */ a3(Time, { at: last_download }) : /* @__PURE__ */ a3("span", { class: "muted", children: "None" }) })
    ] }),
    Object.keys(schedules).length === 0 && /* @__PURE__ */ a3(Advice, { command: NEW_SCHEDULE, children: "Automatic snapshots are not configured. Create a schedule:" })
  ] }) });
}
function Advice({ command: command2, children }) {
  return /* @__PURE__ */ a3("div", { class: "cluster-advice", children: [
    /* @__PURE__ */ a3("p", { class: "muted", children }),
    /* @__PURE__ */ a3(Command, { text: command2 })
  ] });
}
var LINK_TONES = {
  streaming: "good",
  "catching up": "info",
  copying: "info",
  disconnected: "bad",
  "has not joined": "warning"
};
function lagText({ state, copy: copy2, lagCommits, lagSeconds }) {
  if (copy2) return `${count(copy2.entries, "entry", "entries")} copied, ${size(copy2.bytes)}`;
  if (lagCommits > 0) return `${count(lagCommits, "commit")}, ${roughDuration(lagSeconds)}`;
  return state === "streaming" ? "None" : "Unknown";
}
var LINK_COLUMNS = [
  {
    title: "Cluster",
    cell: ({ name, role }) => /* @__PURE__ */ a3($, { children: [
      /* @__PURE__ */ a3(Name, { children: name }),
      " ",
      /* @__PURE__ */ a3("span", { class: "cluster-small", children: capitalized(role) })
    ] })
  },
  { title: "Status", cell: ({ state }) => /* @__PURE__ */ a3(Badge, { tone: LINK_TONES[state], children: capitalized(state) }) },
  { title: "Readiness", kind: "optional", cell: ({ readiness }) => /* @__PURE__ */ a3(ReadinessBadge, { readiness }) },
  { title: "Lag", cell: lagText },
  { title: "Last contact", kind: "optional", cell: ({ lastContact }) => /* @__PURE__ */ a3(Time, { at: lastContact }) }
];
function ReplicationCard({ cluster: { replication } }) {
  const roles = replication.data ? rolesOf(replication.data) : [];
  const links = roles.flatMap(([kind, status]) => linksOf(kind, status));
  const own = roles.map(([kind, { mode }]) => `a ${kind} ${mode}`).join(" and ");
  return /* @__PURE__ */ a3(
    Section2,
    {
      title: "Replication",
      what: "the replication status",
      hint: own && `This cluster is ${own}`,
      reading: replication,
      children: () => links.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Replication", columns: LINK_COLUMNS, rows: links, rowKey: ({ role, name }) => role + name }) : /* @__PURE__ */ a3(Advice, { command: rootCommand("operator replication add NAME"), children: "This cluster is not replicated. Add a disaster recovery (DR) secondary:" })
    }
  );
}

// web/cluster/picture.tsx
function Picture({ nodes, isOld, isSingle }) {
  const active = nodes.find(({ role }) => role === "active");
  const others = nodes.filter((node) => node !== active);
  const box = (node) => {
    const { name } = node;
    return /* @__PURE__ */ a3(NodeBox, { node, name, isWell: isSingle || node.problems.length === 0 }, name);
  };
  if (!active || others.length === 0)
    return /* @__PURE__ */ a3("div", { class: `cluster-picture ${isOld ? "old" : ""}`, children: nodes.map(box) });
  return /* @__PURE__ */ a3("div", { class: `cluster-picture linked ${isOld ? "old" : ""}`, children: [
    box(active),
    /* @__PURE__ */ a3("ul", { children: others.map((node) => /* @__PURE__ */ a3("li", { class: node.connection_error ? "broken" : void 0, children: [
      /* @__PURE__ */ a3("span", { class: "cluster-wire", children: roundTrip(node) }),
      box(node)
    ] }, node.name)) })
  ] });
}
function roundTrip({ round_trip_ms }) {
  if (round_trip_ms === null) return null;
  const time2 = toNumber(round_trip_ms);
  return /* @__PURE__ */ a3("span", { title: "Round trip", children: [
    /* @__PURE__ */ a3("span", { class: "visually-hidden", children: "Round trip " }),
    time2.toFixed(time2 < 10 ? 1 : 0),
    " ms"
  ] });
}
function factsOf(node) {
  const { voter, lag, clock_difference_ms: ahead, version } = node;
  const facts = [
    voter && (node.role === "witness" && isSilent(node) ? "witness" : "voter"),
    lag !== null && node.role !== "active" && (lag > 0 ? `${count(lag, "write")} behind` : !isSilent(node) && "no lag"),
    ahead !== null && Math.abs(ahead) >= 1e3 && `clock ${ahead > 0 ? "+" : "−"}${Math.round(Math.abs(ahead) / 1e3)} s`,
    version && `version ${releaseOf(version)}`
  ];
  return facts.filter((fact) => typeof fact === "string").filter(Boolean);
}
function NodeBox({ node, name, isWell }) {
  const tone = isWell ? "good" : isSilent(node) ? "bad" : "warning";
  const isActive = node.role === "active";
  const address = hostOf(node.cluster_address || node.api_address);
  return /* @__PURE__ */ a3("article", { class: `cluster-node ${tone} ${isActive ? "active" : ""}`, "aria-label": name, children: [
    /* @__PURE__ */ a3("header", { children: [
      /* @__PURE__ */ a3("span", { class: "cluster-dot", role: "img", "aria-label": isWell ? "healthy" : "unhealthy" }),
      /* @__PURE__ */ a3("strong", { children: /* @__PURE__ */ a3(Name, { children: name }) }),
      /* @__PURE__ */ a3(Badge, { tone: isActive || !isWell ? tone : void 0, children: capitalized(roleOf(node)) })
    ] }),
    address && address !== name && /* @__PURE__ */ a3("code", { children: address }),
    /* @__PURE__ */ a3("span", { class: "cluster-small", children: capitalized(factsOf(node).join(" · ")) }),
    /* @__PURE__ */ a3(ReadinessBadge, { readiness: node.readiness })
  ] });
}

// web/cluster/setup.tsx
var SHAMIR = { name: "shamir", form: formOf({ kind: "seal", loader: "bundled" }) };
function inUse({ plugins }, kind) {
  const used = plugins.data?.plugins.filter((it) => it.kind === kind && it.in_use) ?? [];
  return used.map((it) => ({ name: it.name, form: formOf(it) }));
}
function storagesOf(cluster) {
  const used = inUse(cluster, "storage");
  return used.length > 0 || !cluster.seal ? used : [{ name: cluster.seal.storage_type }];
}
function locksOf(cluster) {
  if (!cluster.leader.data?.ha_enabled) return [];
  const separate = inUse(cluster, "ha-lock");
  return separate.length > 0 ? separate : inUse(cluster, "storage");
}
function sealsOf(cluster) {
  const { seal, seals } = cluster;
  const used = inUse(cluster, "seal");
  const stored = Object.values(seals.data?.key_info ?? {}).map(({ type }) => type);
  const types = stored.length > 0 || !seal ? stored : [seal.type];
  const automatic = used.length > 0 ? used : types.filter((type) => type !== SHAMIR.name).map((name) => ({ name }));
  return types.includes(SHAMIR.name) ? [...automatic, SHAMIR] : automatic;
}
function Setup2({ cluster }) {
  const seals = sealsOf(cluster);
  const isSingle = cluster.leader.data?.ha_enabled === false;
  return /* @__PURE__ */ a3("dl", { class: `cluster-figures cluster-setup ${cluster.plugins.isOld ? "muted" : ""}`, children: [
    /* @__PURE__ */ a3(Figure, { title: "Storage backend", parts: storagesOf(cluster) }),
    /* @__PURE__ */ a3(Figure, { title: "HA lock", parts: locksOf(cluster), otherwise: isSingle ? "None" : void 0 }),
    /* @__PURE__ */ a3(Figure, { title: seals.length > 1 ? "Seals" : "Seal", parts: seals })
  ] });
}
function Figure({ title, parts, otherwise = "Unknown" }) {
  return /* @__PURE__ */ a3("div", { children: [
    /* @__PURE__ */ a3("dt", { children: title }),
    parts.length === 0 && /* @__PURE__ */ a3("dd", { class: "muted", children: otherwise }),
    parts.map(({ name, form }, position) => /* @__PURE__ */ a3("dd", { children: [
      /* @__PURE__ */ a3(Name, { children: name }),
      " ",
      form && /* @__PURE__ */ a3(Badge, { children: form })
    ] }, position))
  ] });
}

// web/cluster/overview.tsx
var ICONS2 = { good: "check", info: "info", warning: "alert", bad: "alert" };
function Overview3({ cluster }) {
  const { report, leader } = cluster;
  const findings = findingsOf(cluster);
  const { tone, title, text: text2 } = verdictOf(cluster, findings);
  const isSingle = leader.data?.ha_enabled === false;
  return /* @__PURE__ */ a3("section", { class: "card", "aria-label": "State", children: [
    /* @__PURE__ */ a3("header", { class: `cluster-verdict ${tone}`, children: [
      /* @__PURE__ */ a3(Icon, { name: ICONS2[tone] }),
      /* @__PURE__ */ a3("div", { "aria-live": "polite", children: [
        /* @__PURE__ */ a3("h2", { children: title }),
        /* @__PURE__ */ a3("p", { class: "muted", children: /* @__PURE__ */ a3(Sentence, { children: text2 }) })
      ] }),
      /* @__PURE__ */ a3(Age, { reading: report }),
      report.data && !report.isOld && /* @__PURE__ */ a3("span", { class: "cluster-live good", children: [
        /* @__PURE__ */ a3("span", { class: "cluster-dot" }),
        " Live"
      ] })
    ] }),
    report.isDenied && /* @__PURE__ */ a3(Failure, { what: "the nodes", reading: report }),
    report.data && leader.data && /* @__PURE__ */ a3(Picture, { nodes: report.data.nodes, isOld: report.isOld, isSingle }),
    /* @__PURE__ */ a3(Setup2, { cluster }),
    report.data && /* @__PURE__ */ a3(Figures, { report: report.data, cluster }),
    findings.length > 0 && /* @__PURE__ */ a3("ul", { class: "cluster-findings", "aria-label": "Problems and notes", children: findings.map((finding) => /* @__PURE__ */ a3(FindingItem, { finding }, `${finding.nodes} ${finding.subject} ${finding.message}`)) })
  ] });
}
function FindingItem({ finding }) {
  const tone = toneOf(finding);
  const subject = [finding.nodes?.join(", "), finding.subject].filter(Boolean).join(": ");
  const [cause = "", ...rest] = finding.message.split("; ");
  const remedy = capitalized(rest.join("; "));
  const title = /* @__PURE__ */ a3($, { children: [
    subject && [/* @__PURE__ */ a3(Name, { children: subject }, "subject"), ": "],
    /* @__PURE__ */ a3(Sentence, { children: subject ? cause : capitalized(cause) })
  ] });
  return /* @__PURE__ */ a3("li", { children: remedy ? /* @__PURE__ */ a3(Notice, { tone, title, children: /* @__PURE__ */ a3(Sentence, { children: remedy.replace(/\.?$/, ".") }) }) : /* @__PURE__ */ a3(Notice, { tone, children: title }) });
}
function lastSnapshot({ snapshots: { data } }) {
  if (!data) return "Unknown";
  const times = [data.last_download, ...Object.values(data.schedules).map((it) => it.last_snapshot_start)];
  const newest = Math.max(0, ...times.map((time2) => time2 ? Date.parse(time2) : 0));
  return newest > 0 ? /* @__PURE__ */ a3(Time, { at: newest / 1e3 }) : "None known";
}
function Figures({ report, cluster }) {
  const { nodes, isLocal, failure_tolerance } = report;
  const lags = nodes.flatMap(({ lag }) => lag ?? []);
  const figures = [
    ["Reachable nodes", `${nodes.filter((node) => !isSilent(node)).length} of ${nodes.length}`],
    ["Failure tolerance", !isLocal && count(failure_tolerance, "node")],
    ["Max lag", lags.length > 1 && count(Math.max(...lags), "write")],
    ["Last snapshot", lastSnapshot(cluster)]
  ];
  return /* @__PURE__ */ a3("dl", { class: `cluster-figures ${cluster.report.isOld ? "muted" : ""}`, children: figures.map(
    ([name, value]) => value && /* @__PURE__ */ a3("div", { children: [
      /* @__PURE__ */ a3("dt", { children: name }),
      /* @__PURE__ */ a3("dd", { children: value })
    ] }, name)
  ) });
}

// web/cluster/providers.tsx
var KINDS3 = { storage: "Storage", "ha-lock": "HA lock", seal: "Seal" };
var MAIN_CALLS = {
  storage: { Read: ["get"], Write: ["apply", "put"] },
  "ha-lock": { Renew: ["lock-renew"] },
  seal: { Unwrap: ["unwrap"] }
};
function rowsOf(plugin) {
  const calls = Object.entries(plugin.calls ?? {});
  const ofLock = calls.filter(([name]) => name.startsWith("lock-"));
  if (plugin.kind !== "storage" || ofLock.length === 0) return [plugin];
  return [
    { ...plugin, calls: Object.fromEntries(calls.filter((call2) => !ofLock.includes(call2))) },
    { ...plugin, kind: "ha-lock", calls: Object.fromEntries(ofLock), last_error: null }
  ];
}
function Latencies({ plugin }) {
  const measured = Object.entries(MAIN_CALLS[plugin.kind] ?? {}).flatMap(([name, operations]) => {
    const calls = operations.map((operation) => plugin.calls?.[operation]).find(Boolean);
    return calls ? [[name, calls]] : [];
  });
  const idle = plugin.kind in MAIN_CALLS ? "No calls yet" : "Not measured";
  if (measured.length === 0) return /* @__PURE__ */ a3("span", { class: "muted", children: plugin.in_use ? idle : "Not in use" });
  return /* @__PURE__ */ a3("div", { class: "cluster-latencies", children: measured.map(([name, calls]) => /* @__PURE__ */ a3("span", { children: [
    /* @__PURE__ */ a3("span", { class: "muted", children: name }),
    " ",
    latency(calls.p50_microseconds),
    /* @__PURE__ */ a3("span", { class: "muted", children: [
      " / ",
      latency(calls.p99_microseconds)
    ] })
  ] }, name)) });
}
function Errors({ plugin: { calls = {}, last_error } }) {
  const errors = Object.values(calls).reduce((sum, { errors: errors2 }) => sum + errors2, 0);
  if (errors === 0) return /* @__PURE__ */ a3("span", { class: "muted", children: "None" });
  return /* @__PURE__ */ a3($, { children: [
    errors.toLocaleString("en"),
    last_error && /* @__PURE__ */ a3("span", { class: "cluster-small cluster-error", children: [
      "Last ",
      /* @__PURE__ */ a3(Time, { at: last_error.time }),
      ": ",
      /* @__PURE__ */ a3(Prose, { children: last_error.message })
    ] })
  ] });
}
function ProvidersCard({ cluster: { plugins, report, seal } }) {
  const server = report.data?.nodes.find(({ role }) => role === "active")?.version || seal?.version || "";
  const columns = [
    {
      title: "Provider",
      cell: ({ name, kind }) => /* @__PURE__ */ a3($, { children: [
        /* @__PURE__ */ a3(Name, { children: name }),
        " ",
        /* @__PURE__ */ a3("span", { class: "cluster-small", children: KINDS3[kind] ?? kind })
      ] })
    },
    { title: "Form", cell: formOf },
    {
      title: "Version",
      kind: "optional",
      cell: ({ manifest }) => /* @__PURE__ */ a3(Name, { children: manifest?.version ?? releaseOf(server) })
    },
    { title: "Latency (median / p99)", cell: (plugin) => /* @__PURE__ */ a3(Latencies, { plugin }) },
    { title: "Errors", kind: "optional", cell: (plugin) => /* @__PURE__ */ a3(Errors, { plugin }) }
  ];
  return /* @__PURE__ */ a3(
    Section2,
    {
      title: "Storage backend, HA lock and plugins",
      what: "the plugins",
      sudo: true,
      hint: "On the active node",
      reading: plugins,
      children: (data) => {
        const rows = data.plugins.flatMap(rowsOf);
        return /* @__PURE__ */ a3(Table, { label: "Providers", columns, rows, rowKey: (it) => String(rows.indexOf(it)) });
      }
    }
  );
}

// web/cluster/index.tsx
function ClusterPage() {
  const cluster = useCluster();
  const snapshot = useAction(() => saveSnapshot(cluster));
  const hasReport = cluster.leader.data?.ha_enabled !== false && !cluster.report.isDenied;
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Cluster",
      intro: /* @__PURE__ */ a3(Name, { children: cluster.seal?.cluster_name ?? "" }),
      actions: /* @__PURE__ */ a3(Actions5, { cluster, snapshot }),
      command: rootCommand(hasReport ? "operator connectivity" : "status"),
      children: [
        /* @__PURE__ */ a3(ErrorNotice, { error: snapshot.error }),
        /* @__PURE__ */ a3(Overview3, { cluster }),
        /* @__PURE__ */ a3(Changes, { report: cluster.report.data }),
        /* @__PURE__ */ a3("div", { class: "columns", children: [
          /* @__PURE__ */ a3(SealsCard, { cluster }),
          /* @__PURE__ */ a3(SnapshotsCard, { cluster })
        ] }),
        /* @__PURE__ */ a3(ProvidersCard, { cluster }),
        /* @__PURE__ */ a3(ReplicationCard, { cluster })
      ]
    }
  );
}

// web/forms/labels.ts
var FIELD_LABELS = /* @__PURE__ */ new Map([
  ["allow_token_displayname", "Allow token display name"],
  ["alt_names", "DNS and email SANs"],
  ["binddn", "Bind DN"],
  ["bindpass", "Bind password"],
  ["client_flag", "For TLS clients"],
  ["code_signing_flag", "For code signing"],
  ["custom-secret-id", "Register a custom secret ID"],
  ["db_name", "Database connection"],
  ["discoverdn", "Discover DN"],
  ["email_protection_flag", "For email protection"],
  ["enable_samaccountname_login", "Enable sAMAccountName login"],
  ["ext_key_usage", "Extended key usage"],
  ["ext_key_usage_oids", "Extended key usage OIDs"],
  ["groupattr", "Group attribute"],
  ["groupdn", "Group DN"],
  ["groupfilter", "Group filter"],
  ["issuer_ref", "Issuer"],
  ["jwt_supported_algs", "JWT signing algorithms"],
  ["jwt_validation_pubkeys", "JWT validation public keys"],
  ["key_ref", "Existing key"],
  ["meta", "Metadata"],
  ["no_store", "Do not store certificates"],
  ["num_uses", "Number of uses"],
  ["ou", "Organizational units"],
  ["secret-id-accessor/destroy", "Revoke a secret ID by accessor"],
  ["secret-id-accessor/lookup", "Look up a secret ID by accessor"],
  ["secret-id/destroy", "Revoke a secret ID"],
  ["secret-id/lookup", "Look up a secret ID"],
  ["secret_id_num_uses", "Uses per secret ID"],
  ["server_flag", "For TLS servers"],
  ["skid", "Subject key ID"],
  ["starttls", "Use StartTLS"],
  ["token_no_default_policy", "Omit the default policy"],
  ["token_num_uses", "Uses per token"],
  ["upndomain", "UPN domain"],
  ["userattr", "User attribute"],
  ["userdn", "User DN"],
  ["userfilter", "User filter"]
]);

// web/forms/words.ts
var ACRONYMS = /\b(acme|aia|ami|api|arn|aws|byok|ca|cidr|cmac|cn|crl|json|kms|csr|dn|dns|drbg|eab|ec2|hmac|http|iam|id|ip|jwks|jwt|ldap|ocsp|oid|oidc|otp|ou|pem|pss|qr|rsa|s3|gcs|san|sts|tls|ttl|upn|uri|url|vm|vmss|vpc)(s?)\b/g;
var COMMON = `common_name alt_names ip_sans type key_type plugin_name role_type db_name issuer_name key_name
  plaintext ciphertext input signature hmac csr pem_bundle serial_number certificate public_key
  connection_url url kubernetes_host oidc_discovery_url oidc_client_id oidc_client_secret default_role
  tenant_id resource client_id client_secret access_key secret_key binddn bindpass userdn groupdn
  username password generate issuer account_name user_claim bound_audiences allowed_redirect_uris
  bound_service_account_names bound_service_account_namespaces bound_iam_principal_arn allowed_roles
  creation_statements rotation_period allowed_domains allow_subdomains allow_user_certificates
  allowed_users default_user valid_principals backup bytes enabled description listing_visibility
  policies allowed_policies token_policies token_ttl token_max_ttl ttl default_ttl max_ttl
  default_lease_ttl max_lease_ttl`.split(/\s+/);
var SECRET = /(^|_)(password|bindpass|private_key|secret|secret_id|token|plaintext|backup|otp|jwt)$/;
var SECRET_RESULT = /^(key|keys|code|url|barcode|random_bytes|id)$/;
var CREDENTIAL_IN_TEXT = /PRIVATE KEY|:\/\/[^/\s]*:[^@{]+@|^[^/\s:]+:[^@{/]+@|password=[^{]/i;
function titleOf2(name) {
  const segments = name.split("/").filter((segment) => !isParameter(segment));
  const words = segments.join(" ").replace(/[-_]/g, " ");
  const text2 = words.replace(ACRONYMS, (_3, word, end) => word.toUpperCase() + end);
  return FIELD_LABELS.get(name) ?? text2.charAt(0).toUpperCase() + text2.slice(1);
}
function lowered(title) {
  return /^.[A-Z]/.test(title) ? title : title.charAt(0).toLowerCase() + title.slice(1);
}
function commonRank(name) {
  return COMMON.indexOf(name);
}
function isCommon(name, description = "") {
  return COMMON.includes(name) && !/if this request|counts only|(is|This is) not the/.test(description);
}
function isObsolete({ name, schema }) {
  const text2 = schema.description ?? "";
  return schema.deprecated === true || name.startsWith("managed_key_") || /has no effect(?! on updates)|^Older name|as part of the path/i.test(text2);
}
function isSecret(name, value) {
  if (typeof value === "boolean") return false;
  return SECRET.test(name) || typeof value === "string" && CREDENTIAL_IN_TEXT.test(value);
}
function isSecretResult(name, value) {
  return isSecret(name, value) || SECRET_RESULT.test(name);
}
function destroys({ template, write: write3 }, verb) {
  if (verb === "delete") return true;
  if (verb === "list" || verb === "read" && (write3 || /status|role-id/.test(template))) return false;
  const path = template.replace(/\{\w+\}/g, "");
  if (/cancel|soft-delete-restore|undelete|\brevoked\b/.test(path)) return false;
  return /\b(revoke|destroy|delete|purge|trim|tidy|rotate-root|restore|role-id)\b/.test(path);
}
function replaces({ template, write: write3 }, verb) {
  return (verb === "write" || verb === "read" && !write3) && /\b(rotate|replace)\b/.test(template);
}
function wholeLoss({ description }) {
  return /\bdeletes (all [^.,]+)/i.exec(description)?.[1];
}
function actionTitle(endpoint2, path = endpoint2.template) {
  const title = titleOf2(path);
  const onlyDeletes = endpoint2.delete && !endpoint2.write && !endpoint2.read && !endpoint2.list;
  return onlyDeletes && !/delete|destroy/i.test(title) ? `Delete ${wholeLoss(endpoint2) ?? lowered(title)}` : title;
}
var DAILY = "encrypt decrypt issue creds static-creds code sign verify role-id secret-id password".split(" ");
function dailyRank(template) {
  return DAILY.indexOf(template.split("/").findLast((segment) => !isParameter(segment)) ?? "");
}
function byRank(items, rank) {
  const position = (item) => rank(item) < 0 ? Number.MAX_SAFE_INTEGER : rank(item);
  return items.toSorted((a4, b2) => position(a4) - position(b2));
}

// web/forms/draft.ts
var UNITS = [
  ["d", 86400],
  ["h", 3600],
  ["m", 60]
];
var COMMA_LIST = /^(alt_names|valid_principals|(exclude_)?cidr_list|allowed_(users|domains|extensions|critical_options))$/;
function isList(name, { type }) {
  return type === "array" || type === "string" && COMMA_LIST.test(name);
}
function kindOf({ name, schema }, value) {
  const text2 = schema.description ?? "";
  if (schema.format === "duration") return "duration";
  switch (schema.type) {
    case "boolean":
      return "flag";
    case "integer":
    case "number":
      return "number";
    case "array":
      if (schema.writeOnly || isSecret(name)) return "json";
      if (Array.isArray(value) && value.some((it) => typeof it !== "string")) return "json";
      if (schema.items?.type === "object") return "json";
      return /PEM|statements/.test(name + text2) ? "blocks" : "list";
    case "object":
      return isTextMap(schema, value) ? "map" : "json";
    case "string":
      if (isList(name, schema)) return "list";
      if (/^(plaintext|input|context|associated_data)$/.test(name) && text2.includes("base64")) return "data";
      if (/_ldif$|_pem$|^(certificate|client_tls_(cert|key))$|_ca_cert$/.test(name)) return "pem";
      return /\b(in|as) PEM/.test(text2) || typeof value === "string" && value.includes("\n") ? "pem" : "text";
    default:
      return "json";
  }
}
function isTextMap({ additionalProperties: values }, value) {
  const isDeclared = typeof values === "object" && values.type === "string";
  const isLine = (it) => typeof it === "string" && !/[\r\n]/.test(it);
  return isDeclared && Object.values(isObject(value) ? value : {}).every(isLine);
}
function choicesOf2(schema) {
  return (schema.enum ?? schema.oneOf?.flatMap((it) => it.enum ?? []) ?? []).filter((it) => it !== null).map(String);
}
function suggestionsOf({ description = "" }) {
  const words = [...description.matchAll(/"([\w-]+)"|`([a-z\d-]+)`/g)].map((match) => match[1] ?? match[2] ?? "");
  return words.length > 1 ? [...new Set(words)] : [];
}
function durationText(value) {
  const seconds = Number(toText(value));
  if (!Number.isSafeInteger(seconds) || seconds <= 0) return toText(value);
  const [unit, size2] = UNITS.find(([, size3]) => seconds % size3 === 0) ?? ["s", 1];
  return `${seconds / size2}${unit}`;
}
function isEmpty(value) {
  if (Array.isArray(value)) return value.length === 0;
  return isObject(value) ? Object.keys(value).length === 0 : (value ?? "") === "";
}
function isDefault(schema, value) {
  if (value === void 0 || value === null) return true;
  if (schema?.default === void 0) return isEmpty(value) || value === 0 || value === false;
  return toText(schema.default) === toText(value);
}
function draftOf(kind, value) {
  if (kind === "map") return Object.entries(isObject(value) ? value : {}).map(([key, it]) => [key, toText(it)]);
  if (kind === "list" && typeof value === "string") return value ? value.split(",").map((it) => [it]) : [];
  if (kind === "list" || kind === "blocks") return [value ?? []].flat().map((it) => [toText(it)]);
  if (value === void 0 || isEmpty(value)) return "";
  if (kind === "json") return JSON.stringify(value, null, 2);
  return kind === "duration" ? durationText(value) : toText(value);
}
function valueOfDraft(kind, schema, draft) {
  if (kind === "list") return listOf(schema, [draft].flat(2));
  if (typeof draft !== "string") return kind === "map" ? mapOf(draft) : draft.flat().filter((it) => it.trim());
  const text2 = draft.trim();
  switch (kind) {
    case "flag":
      return text2 === "true";
    case "data":
      return btoa(Array.from(new TextEncoder().encode(draft), (byte) => String.fromCharCode(byte)).join(""));
    case "duration":
      if (/^(|system|-?\d+|-?(\d+(\.\d+)?(ns|us|ms|s|m|h|d))+)$/.test(text2)) return text2 || fallback(schema, "0");
      throw new Error("Enter a duration such as 90s, 15m, 12h or 30d.");
    case "number":
      if (/^(|-?(0|[1-9]\d*)(\.\d+)?)$/.test(text2)) return text2 ? parseJson(text2) : fallback(schema, 0);
      throw new Error("Enter a number.");
    case "json":
      return text2 ? jsonOf2(text2) : schema.type === "array" ? [] : {};
    default:
      return draft;
  }
}
function fallback(schema, otherwise) {
  return schema.default ?? otherwise;
}
function listOf(schema, entries) {
  if (schema.type !== "string") return entries;
  if (entries.some((it) => it.includes(","))) throw new Error("An entry of this list cannot contain a comma.");
  return entries.join();
}
function mapOf(rows) {
  const pairs = rows.filter((row) => row.some(Boolean)).map(([key = "", value = ""]) => [key, value]);
  if (pairs.some(([key]) => key === "")) throw new Error("Give each value a key.");
  if (new Map(pairs).size < pairs.length) throw new Error("Use each key only once.");
  return Object.fromEntries(pairs);
}
function jsonOf2(text2) {
  try {
    return parseJson(text2);
  } catch {
    throw new Error("Enter valid JSON.");
  }
}
function decodedText(base642) {
  try {
    const bytes = Uint8Array.from(atob(base642), (character) => character.charCodeAt(0));
    const text2 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return /[^\P{Cc}\t\r\n]/u.test(text2) ? void 0 : text2;
  } catch {
    return void 0;
  }
}

// web/forms/commands.ts
var VALUE_SHOWN_MAX2 = 200;
function holdsSecret(name, value) {
  if (isSecret(name.toLowerCase(), value)) return true;
  if (Array.isArray(value)) return value.some((it) => holdsSecret(name, it));
  return isObject(value) && Object.entries(value).some(([key, it]) => holdsSecret(key, it));
}
function fileOf2(name, value, property) {
  const kind = property && kindOf(property, value);
  const text2 = [value].flat().map((it) => typeof it === "string" ? it : JSON.stringify(it));
  if (kind === "data") return `${name}.base64`;
  if (kind === "json" || kind === "map") return void 0;
  const isLong = text2.join().length > VALUE_SHOWN_MAX2 || text2.join().includes("\n");
  if (!isLong && !property?.schema.writeOnly && !holdsSecret(name, value)) return void 0;
  return text2.join().includes("-----BEGIN") ? `${name}.pem` : `${name}.txt`;
}
function isPlain(value) {
  const entries = [value].flat();
  const isSplit = Array.isArray(value) && entries.some((it) => toText(it).includes(","));
  return !isSplit && entries.every((it) => it !== null && !isObject(it) && !/^(@|\\@|-$)/.test(toText(it)));
}
function requestCommand(verb, path, body = {}, input = []) {
  const words = [];
  const piped = [];
  const isHidden = ([name, value]) => holdsSecret(name, value) || input.some((it) => it.name === name && it.schema.writeOnly);
  for (const [name, value] of Object.entries(body)) {
    const property = input.find((it) => it.name === name);
    const file = fileOf2(name, value, property);
    if (file) words.push(`${name}=@${file}`);
    else if (!isPlain(value) || isHidden([name, value])) piped.push([name, value]);
    else if (Array.isArray(value) && value.length === 0) words.push(`${name}=`);
    else words.push(...[value].flat().map((it) => `${name}=${toText(it)}`));
  }
  if (piped.length === 0) return command(verb, verb === "write" && words.length === 0 && "-f", path, ...words);
  const json = JSON.stringify(Object.fromEntries(piped));
  const isBatch = piped.some(([, it]) => Array.isArray(it) && it.some(isObject));
  const isPrivate = json.length > VALUE_SHOWN_MAX2 || isBatch || piped.some(isHidden);
  if (isPrivate) return command(verb, path, `@${piped.map(([name]) => name).join("+")}.json`, ...words);
  return `printf %s ${quote(json)} | ${command(verb, path, "-", ...words)}`;
}

// web/pki/sans.ts
var TYPE_PREFIX = /^(dns|ip|uri|email):(?!\/\/)/i;
var URI = /^[a-z][a-z\d+.-]*:(?!\d+$)/i;
var OTHER_NAME = /^[\d.]+;/;
function looksLikeIp(text2) {
  return /^\d+\.[\d.]*$|^[\da-f]*:[\da-f]*:[\da-f:.]*(%.*|\/\d+)?$/i.test(text2);
}
function bare2(entry) {
  return entry.replace(TYPE_PREFIX, "").replace(/^\[(.*)\]$/, "$1");
}
function fieldOf(entry) {
  const name = bare2(entry);
  if (looksLikeIp(name)) return "ip_sans";
  if (OTHER_NAME.test(name)) return "other_sans";
  return URI.test(name) ? "uri_sans" : "alt_names";
}
function nameParameters(commonName, sans, hasCsr) {
  const isIp = !hasCsr && looksLikeIp(commonName);
  const parameters = {};
  if (commonName) parameters.common_name = commonName;
  if (isIp) parameters.exclude_cn_from_sans = true;
  const names2 = /* @__PURE__ */ new Set([...isIp ? [commonName] : [], ...sans.map(bare2)]);
  for (const [field2, entries] of Map.groupBy(names2, fieldOf)) parameters[field2] = entries.join();
  return parameters;
}

// web/forms/inputs.tsx
var POLICIES = /^(token_|(dis)?allowed_)?policies$/;
function Description({ text: text2 = "" }) {
  return /* @__PURE__ */ a3($, { children: text2.split("`").map((part, index) => index % 2 ? /* @__PURE__ */ a3("code", { children: part }, part) : part) });
}
function Input(props) {
  const { property, kind, draft, error, onChange } = props;
  const label = property.schema.title ?? titleOf2(property.name);
  const help = /* @__PURE__ */ a3(Description, { text: `${property.schema.description ?? ""} ${kind === "json" ? "In JSON format." : ""}`.trim() });
  const labelled = { label, help, error };
  const references = useReferences(props.suggestions ? void 0 : property);
  if (kind === "list") {
    const List3 = POLICIES.test(property.name) ? PoliciesField : ListField;
    return /* @__PURE__ */ a3(
      List3,
      {
        ...labelled,
        value: [draft].flat(2),
        offers: references ?? choicesOf2(property.schema.items ?? {}),
        required: property.isRequired,
        placeholder: placeholderOf(props),
        onChange: (entries) => onChange(entries.map((it) => [it]))
      }
    );
  }
  if (typeof draft !== "string") return /* @__PURE__ */ a3(Rows, { ...labelled, rows: draft, isMap: kind === "map", onChange });
  if (kind === "flag" && draft !== "") {
    return /* @__PURE__ */ a3(CheckField, { label, help, value: draft === "true", onChange: (on) => onChange(String(on)) });
  }
  const choices = choicesOf2(property.schema);
  if (choices.length === 0) {
    return /* @__PURE__ */ a3(Field, { ...labelled, remark: describeHidden(draft), children: (control) => /* @__PURE__ */ a3(Text2, { suggestions: references, ...props, control }) });
  }
  const options = [.../* @__PURE__ */ new Set([draft, ...choices])].sort().map((it) => [it, it || "Default"]);
  return /* @__PURE__ */ a3(SelectField, { ...labelled, value: draft, options, onChange });
}
function OptionalFlag({ property, draft, isUnknown, onChange }) {
  const options = [
    ["", isUnknown ? "Unchanged" : "Default"],
    ["true", "Yes"],
    ["false", "No"]
  ];
  const help = /* @__PURE__ */ a3(Description, { text: property.schema.description });
  const label = titleOf2(property.name);
  return /* @__PURE__ */ a3(SelectField, { label, help, value: String(draft), options, onChange });
}
function placeholderOf({ property: { schema }, kind, isUnknown }) {
  const value = schema.default;
  if (isUnknown) return "Not shown";
  if (kind === "duration" && (value ?? "0") === "0") return "e.g. 90s, 12h or 30d";
  if (isEmpty(value) || kind === "json") return void 0;
  return `Default: ${kind === "duration" ? durationText(value) : [value].flat().map(toText).join(", ")}`;
}
function Text2(props) {
  const { property, kind, control, onChange } = props;
  const [isShown, setShown] = s2(false);
  const draft = String(props.draft);
  const isMasked = property.schema.writeOnly === true || isSecret(property.name);
  const hides = isMasked && !isShown;
  const suggestions = props.suggestions ?? (kind === "text" && !isMasked ? suggestionsOf(property.schema) : []);
  const common = {
    ...PRIVATE_INPUT,
    ...control,
    value: draft,
    required: property.isRequired,
    placeholder: placeholderOf(props),
    onInput: (event) => onChange(event.currentTarget.value)
  };
  const rows = Math.min(10, Math.max(3, draft.split("\n", 10).length));
  const toggle = `${isShown ? "Hide" : "Show"} ${lowered(titleOf2(property.name))}`;
  return /* @__PURE__ */ a3("div", { class: "input-row", children: [
    ["pem", "data", "json"].includes(kind) ? /* @__PURE__ */ a3("textarea", { ...common, rows, class: hides && draft ? "concealed" : void 0 }) : hides ? /* @__PURE__ */ a3("input", { ...common, type: "password", autocomplete: "new-password" }) : /* @__PURE__ */ a3("input", { ...common, type: "text", list: suggestions.length > 0 ? `${control.id}-list` : void 0 }),
    suggestions.length > 0 && /* @__PURE__ */ a3("datalist", { id: `${control.id}-list`, children: suggestions.map((it) => /* @__PURE__ */ a3("option", { value: it }, it)) }),
    isMasked && /* @__PURE__ */ a3(Button, { icon: isShown ? "eyeOff" : "eye", label: toggle, onClick: () => setShown(!isShown) })
  ] });
}
function Rows({ label, help, error, rows: given, isMap, onChange }) {
  const blank = isMap ? ["", ""] : [""];
  const rows = given.length > 0 ? given : [blank];
  const cell = (row, index, column, name) => ({
    ...PRIVATE_INPUT,
    "aria-label": `${label}: ${name} ${index + 1}`,
    value: row[column],
    onInput: (event) => onChange(rows.with(index, row.with(column, event.currentTarget.value)))
  });
  return /* @__PURE__ */ a3("fieldset", { class: "field", children: [
    /* @__PURE__ */ a3("legend", { children: label }),
    rows.map((row, index) => /* @__PURE__ */ a3("div", { class: "input-row", children: [
      isMap && /* @__PURE__ */ a3("input", { ...cell(row, index, 0, "key"), placeholder: "Key" }),
      isMap && /* @__PURE__ */ a3("input", { ...cell(row, index, 1, "value"), placeholder: "Value" }),
      !isMap && /* @__PURE__ */ a3("textarea", { ...cell(row, index, 0, "entry"), rows: 4 }),
      /* @__PURE__ */ a3(
        Button,
        {
          icon: "close",
          label: `${label}: remove ${index + 1}`,
          onClick: () => onChange(rows.toSpliced(index, 1))
        }
      ),
      index === rows.length - 1 && /* @__PURE__ */ a3(Button, { icon: "plus", label: `${label}: add`, onClick: () => onChange([...rows, blank]) })
    ] }, index)),
    isMap && rows.map((row, index) => /* @__PURE__ */ a3(PairRemark, { pair: row }, index)),
    /* @__PURE__ */ a3("div", { class: "field-note", children: [
      error && /* @__PURE__ */ a3("div", { class: "field-error", role: "alert", children: error }),
      help
    ] })
  ] });
}

// web/forms/fields.tsx
var SHORT_FORM = 6;
function checkAltNames(names2) {
  const misplaced = names2.find((name) => fieldOf(name) !== "alt_names");
  if (misplaced) throw new Error(`Enter ${misplaced} under "${titleOf2(fieldOf(misplaced))}" instead.`);
}
function entryOf(property, stored, typed, isEncoded) {
  const { schema } = property;
  const kind = kindOf(property, stored);
  const showsDefault = kind === "flag" || schema.oneOf || schema.enum;
  const initial = draftOf(kind, stored ?? (showsDefault ? schema.default : void 0));
  const entry = { property, kind, initial, draft: typed ?? initial };
  if (JSON.stringify(entry.draft) === JSON.stringify(initial)) return entry;
  try {
    if (property.name === "alt_names") checkAltNames([entry.draft].flat(2));
    return { ...entry, value: valueOfDraft(isEncoded ? "text" : kind, schema, entry.draft) };
  } catch (error) {
    return { ...entry, error: messageOf(error) };
  }
}
function useFields(properties, stored) {
  const [typed, setTyped] = s2(/* @__PURE__ */ new Map());
  const [encoded, setEncoded] = s2([]);
  const [isChecked, setChecked] = s2(false);
  const given = Array.isArray(properties) ? properties : properties(Object.fromEntries(typed));
  const usable = given.filter((it) => !isObsolete(it));
  const entries = byRank(usable, (it) => it.isRequired || it.isMain ? 0 : commonRank(it.name)).map(
    (it) => entryOf(it, stored?.[it.name], typed.get(it.name), encoded.includes(it.name))
  );
  const changes2 = Object.fromEntries(
    entries.flatMap((it) => it.value === void 0 ? [] : [[it.property.name, it.value]])
  );
  const wrong = entries.filter((it) => it.error).map((it) => lowered(titleOf2(it.property.name)));
  const input = ({ property, kind, initial, draft, error }) => {
    const { name } = property;
    const Control = kind === "flag" && initial === "" ? OptionalFlag : Input;
    const mark = (on) => setEncoded(on ? [...encoded, name] : encoded.filter((it) => it !== name));
    const description = property.schema.description?.replace(/, (encoded )?in base64/, "");
    return /* @__PURE__ */ a3("div", { class: "generated-field", children: [
      /* @__PURE__ */ a3(
        Control,
        {
          ...{ kind, draft },
          property: kind === "data" ? { ...property, schema: { ...property.schema, description } } : property,
          error: isChecked ? error : void 0,
          isUnknown: stored !== void 0 && !Object.hasOwn(stored, name),
          onChange: (next) => setTyped((last) => new Map(last).set(name, next))
        }
      ),
      kind === "data" && /* @__PURE__ */ a3(CheckField, { label: "Already base64-encoded", value: encoded.includes(name), onChange: mark })
    ] }, name);
  };
  const isMain = ({ property: { name, schema, isRequired, isMain: isMain2 } }) => isRequired || isMain2 || isCommon(name, schema.description) || !isDefault(schema, stored?.[name]);
  const folds = usable.some((it) => it.isMain) || entries.length > SHORT_FORM && entries.some(isMain);
  const more = folds ? entries.filter((it) => !isMain(it)) : [];
  const view = /* @__PURE__ */ a3($, { children: [
    entries.filter((it) => !more.includes(it)).map(input),
    more.length > 0 && /* @__PURE__ */ a3("details", { children: [
      /* @__PURE__ */ a3("summary", { children: count(more.length, "more option") }),
      /* @__PURE__ */ a3("div", { class: "stack", children: more.map(input) })
    ] })
  ] });
  const check4 = () => {
    setChecked(true);
    if (wrong.length > 0) throw new Error(`Correct these fields: ${wrong.join(", ")}.`);
  };
  return { changes: changes2, typed: [...typed], isChanged: wrong.length > 0 || Object.keys(changes2).length > 0, check: check4, view };
}

// web/forms/model.ts
function modelOf(help, document2) {
  const endpoints = endpointsOf(document2).filter((it, _3, all) => !isNestedList(it, all));
  const collections = collectionsOf(endpoints);
  const lists = endpoints.filter((it) => it.list && itemOf(it, endpoints));
  const taken = /* @__PURE__ */ new Set([...lists, ...collections.flatMap((it) => [it.item, it.editor])]);
  const rest = endpoints.filter((it) => !taken.has(it) && isForPeople(it));
  const sources = sourcesOf(rest, collections);
  const actions = rest.filter((it) => !isSetting(it) && !isVariant(it, endpoints, sources)).filter((it) => !collections.some((collection) => repeatsField(it, collection.item))).map((endpoint2) => ({ title: actionTitle(endpoint2), endpoint: endpoint2 }));
  for (const collection of collections) attach(collection, actions, sources);
  return {
    summary: help.split("\n\n")[1]?.split(/(?<=\.) /)[0] ?? "",
    collections,
    settings: rest.filter(isSetting).map((endpoint2) => ({ title: settingTitle(endpoint2), endpoint: endpoint2 })),
    actions,
    sources
  };
}
function isNestedList({ template, list: list2, read: read2, write: write3 }, all) {
  const base = template.replace(/\/?\{path\}$/, "");
  return !!list2 && !read2 && !write3 && base !== template && all.some((it) => it.template === base && it.list);
}
function collectionsOf(endpoints) {
  const collections = [];
  for (const list2 of endpoints.filter((it) => it.list)) {
    const item = itemOf(list2, endpoints);
    if (!item || collections.some((it) => it.item === item)) continue;
    const title = listTitle(list2);
    const config = endpoints.find((it) => it.template === `${item.template}/config` && it.write);
    collections.push({
      title,
      noun: lowered(title).replace(/s$/, ""),
      list: list2,
      item,
      editor: config ?? item,
      isCreatable: item.template.startsWith(`${list2.template}/`) && !!item.write && !!item.delete,
      actions: [],
      itemActions: []
    });
  }
  const rank = (it) => it.isCreatable ? 0 : it.item.write && it.item.delete ? 1 : 2;
  return collections.sort((a4, b2) => rank(a4) - rank(b2));
}
function itemOf(list2, endpoints) {
  if (list2.parameters.length > 0) return void 0;
  const find = (base) => endpoints.find((it) => it.template === `${base}/{${it.parameters[0]?.name}}`);
  return find(list2.template) ?? find(list2.template.replace(/s$/, ""));
}
function listTitle(list2) {
  const words = /^Lists the (\w+(?: \w+)?)(?:\.| of this)/.exec(list2.description)?.[1];
  if (words && words !== "names") return titleOf2(words);
  return titleOf2(list2.template.replace(/^config\//, "").replace(/^role$/, "roles"));
}
function settingTitle({ template }) {
  return template === "config" ? "Configuration" : titleOf2(template.replace(/^config\//, ""));
}
function isForPeople(endpoint2) {
  if (/has no effect|^Does nothing/i.test(endpoint2.description)) return false;
  if (!endpoint2.needsNoToken) return true;
  return !endpoint2.write && !!endpoint2.read?.output && !/\/(der|pem)$/.test(endpoint2.template);
}
function isSetting({ template, read: read2, write: write3, parameters }) {
  return dailyRank(template) < 0 && !!write3 && read2?.input.length === 0 && parameters.length === 0;
}
function isVariant(endpoint2, all, sources) {
  return all.some((base) => {
    if (!endpoint2.template.startsWith(`${base.template}/`) || base.list) return false;
    const added = endpoint2.template.slice(base.template.length + 1).split("/");
    const fields = (base.write ?? base.read)?.input ?? [];
    const last = endpoint2.parameters.at(-1);
    if (last?.name.startsWith("role") && sources.has(last)) return false;
    return added.every((segment) => fields.some(({ name }) => segment === `{${name}}`));
  });
}
function repeatsField(endpoint2, item) {
  const { template, read: read2, write: write3 } = endpoint2;
  if (!template.startsWith(`${item.template}/`) || !read2 || !write3 || !endpoint2.delete) return false;
  return write3.input.every(({ name }) => item.write?.input.some((it) => it.name === name));
}
function sourcesOf(endpoints, collections) {
  const sources = /* @__PURE__ */ new Map();
  for (const endpoint2 of endpoints) {
    for (const parameter of endpoint2.parameters) {
      const source = sourceOf(endpoint2, parameter, collections);
      if (source) sources.set(parameter, source);
    }
  }
  return sources;
}
function sourceOf(endpoint2, parameter, all) {
  const before = endpoint2.template.split(`{${parameter.name}}`)[0];
  const parent = all.find((it) => it.item.template.split("{")[0] === before);
  const text2 = parameter.schema.description?.split(".")[0] ?? "";
  if (parent || !/^(Name|ID)\b/.test(text2)) return parent;
  const mentioned = (sentence) => all.filter((it) => sentence.includes(` ${it.noun}`)).sort((a4, b2) => b2.noun.length - a4.noun.length);
  const candidates = mentioned(text2);
  if (candidates.length < 2) return candidates[0];
  return mentioned(endpoint2.description)[0] ?? candidates.find((it) => text2.endsWith(it.noun));
}
function attach(collection, actions, sources) {
  for (const { endpoint: endpoint2, title } of actions) {
    const subject = endpoint2.parameters.findLast((it) => sources.get(it) === collection);
    const segments = endpoint2.template.split("/");
    const after = (base) => segments.slice(base.template.split("/").length).join("/");
    if (!subject) {
      if (!endpoint2.template.startsWith(`${collection.list.template}/`)) continue;
      collection.actions.push({ endpoint: endpoint2, title: actionTitle(endpoint2, after(collection.list)) });
    } else if (endpoint2.template.startsWith(`${collection.item.template.split("{")[0]}{`)) {
      const own = actionTitle(endpoint2, after(collection.item));
      collection.itemActions.push({ endpoint: endpoint2, title: own, subject: subject.name });
    } else if (endpoint2.parameters.every((it) => (sources.get(it) ?? collection) === collection)) {
      collection.itemActions.push({ endpoint: endpoint2, title, subject: subject.name });
    }
  }
}

// web/forms/place.ts
var NEEDED = {
  read: ["read"],
  list: ["list"],
  write: ["create", "update"],
  patch: ["patch"],
  delete: ["delete"]
};
function pageLink(path, query) {
  return link(path.startsWith("auth/") ? path : `engines/${path}`, query);
}
async function loadPlace(path, type, trail) {
  const [{ help, openapi }, acl] = await Promise.all([
    api.call("GET", path, { query: { help: 1 } }),
    loadRules().catch(() => void 0)
  ]);
  const probe = ({ template }, verb) => `${path}${fill(template, () => "-")}${verb === "list" ? "/" : ""}`;
  const guarded = endpointsOf(openapi).filter((it) => !it.needsNoToken);
  const can = await loadCapabilities(
    guarded.flatMap((it) => [probe(it, "read"), ...it.list ? [probe(it, "list")] : []])
  );
  const rules2 = acl?.rules && below(acl.rules, path);
  const allows2 = (endpoint2, verb, needed) => {
    if (can(probe(endpoint2, verb), needed, ...endpoint2.needsSudo ? ["sudo"] : [])) return true;
    const granting = (rules2 ?? []).filter(({ capabilities }) => capabilities.includes(needed));
    return endpoint2.parameters.length > 0 && granting.some((rule) => fits(rule, endpoint2.template));
  };
  const may = (endpoint2, ...verbs) => verbs.some(
    (verb) => endpoint2[verb] && (endpoint2.needsNoToken || NEEDED[verb].some((it) => allows2(endpoint2, verb, it)))
  );
  return { path, type, model: modelOf(help, openapi), trail, rules: rules2, may };
}
function mayIssue({ model, may }) {
  return model.actions.some(
    ({ endpoint: endpoint2 }) => /^(issue|sign)\/\{role\}$/.test(endpoint2.template) && may(endpoint2, "write")
  );
}
function fits({ parts: given, isGlob: isPrefix }, template) {
  const wanted = template.split("/");
  if (isPrefix ? given.length > wanted.length : given.length !== wanted.length) return false;
  return given.every((segment, index) => {
    const other = wanted[index] ?? "";
    if (segment === "+" || isParameter(other)) return true;
    return isPrefix && index === given.length - 1 ? other.startsWith(segment) : other === segment;
  });
}

// web/forms/usable.ts
var NAMES_PER_CHECK = 500;
var ANY = "-";
function namesInRules({ rules: rules2 }, uses) {
  if (!rules2) return [ANY];
  return Object.entries(uses).flatMap(([template, verbs]) => {
    const at = template.split("/").findIndex(isParameter);
    const needed = verbs.flatMap((verb) => NEEDED[verb]);
    return rules2.filter((rule) => fits(rule, template) && needed.some((it) => rule.capabilities.includes(it))).flatMap(
      ({ parts, isGlob }) => parts[at] === "+" || isGlob && at >= parts.length - 1 ? ANY : parts[at] || []
    );
  });
}
async function allowed({ path }, names2, uses) {
  const checks = (name) => Object.entries(uses).flatMap(
    ([template, verbs]) => verbs.map((verb) => ({ verb, path: path + fill(template, () => name) + (verb === "list" ? "/" : "") }))
  );
  const found = [];
  for (let at = 0; at < names2.length; at += NAMES_PER_CHECK) {
    const batch = names2.slice(at, at + NAMES_PER_CHECK);
    const can = await loadCapabilities(batch.flatMap(checks).map((it) => it.path));
    found.push(
      ...batch.filter((name) => checks(name).some(({ verb, path: path2 }) => NEEDED[verb].some((it) => can(path2, it))))
    );
  }
  return found;
}
async function loadUsable(place, list2, uses) {
  const listed = await api.list(place.path + list2).catch(unlessDenied);
  const isEmpty2 = listed?.keys.length === 0;
  if (!uses) return { names: listed?.keys ?? [], isPartial: !listed, isEmpty: isEmpty2 };
  if (listed) return { names: await allowed(place, listed.keys, uses), isPartial: false, isEmpty: isEmpty2 };
  const named = namesInRules(place, uses);
  const names2 = await allowed(place, [...new Set(named)].filter((it) => it !== ANY).sort(), uses);
  return { names: names2, isPartial: named.includes(ANY), isEmpty: isEmpty2 };
}

// web/forms/values.tsx
var SHORT_RECORD = 10;
var PNG_IN_BASE64 = "iVBORw0KGgo";
function Shown({ name, value, schema, isResult, isUntyped }) {
  const what = lowered(titleOf2(name));
  if (isUntyped && (isEmpty(value) || typeof value === "boolean")) return /* @__PURE__ */ a3(Value, { children: value });
  if (isEmpty(value)) return /* @__PURE__ */ a3("span", { class: "muted", children: "–" });
  if (typeof value === "boolean") return /* @__PURE__ */ a3($, { children: value ? "Yes" : "No" });
  if (typeof value === "string" && value.startsWith(PNG_IN_BASE64)) {
    return /* @__PURE__ */ a3("details", { children: [
      /* @__PURE__ */ a3("summary", { children: [
        "Show ",
        what
      ] }),
      /* @__PURE__ */ a3("img", { class: "result-image", src: `data:image/png;base64,${value}`, alt: what })
    ] });
  }
  if (isResult ? isSecretResult(name, value) : isSecret(name, value)) return /* @__PURE__ */ a3(Masked, { value, what });
  if (isObject(value)) return /* @__PURE__ */ a3(Facts, { facts: factsOf2(Object.entries(value), schema, isResult) });
  if (Array.isArray(value)) return /* @__PURE__ */ a3(List2, { ...{ name, value, isResult } });
  if (schema && isList(name, schema)) return /* @__PURE__ */ a3(Entries, { entries: toText(value).split(",") });
  if (schema?.format === "duration") return /* @__PURE__ */ a3($, { children: durationText(value) });
  const hasTimeName = /^(\d+|expiration|not_before|.*_time)$/.test(name);
  const isSeconds = typeof value === "number" && value > 1e9 && value < 1e12 && hasTimeName;
  const isDate = typeof value === "string" && /^2\d{3}-\d\d-\d\dT[\d:.]+Z$/.test(value);
  if (isSeconds || isDate && (hasTimeName || !isUntyped)) return /* @__PURE__ */ a3(Moment, { at: value });
  if (isUntyped && typeof value !== "string") return /* @__PURE__ */ a3(Value, { children: value });
  const text2 = toText(value);
  const isLong = text2.length > 60 || text2.includes("\n");
  return isLong || isResult && typeof value === "string" ? /* @__PURE__ */ a3(Copyable, { value: text2, what }) : /* @__PURE__ */ a3(Name, { children: text2 });
}
function List2({ name, value, isResult }) {
  const texts = value.map(toText);
  const isShort = texts.length <= 100 && texts.every((it) => it.length < 200 && !it.includes("\n"));
  const entry = (it) => typeof it === "string" ? it : /* @__PURE__ */ a3(Value, { children: it });
  if (isShort) return /* @__PURE__ */ a3(Entries, { entries: value.map(entry) });
  const holdsSecret2 = value.some((it) => isObject(it) && Object.entries(it).some(([key, it2]) => isSecret(key, it2)));
  const Text3 = isResult && holdsSecret2 ? Masked : Copyable;
  return /* @__PURE__ */ a3(Text3, { value: texts.join("\n"), what: lowered(titleOf2(name)) });
}
function factsOf2(entries, parent, isResult) {
  return entries.map(([name, value]) => {
    const isDeclared = Object.hasOwn(parent?.properties ?? {}, name);
    const schema = isDeclared ? parent?.properties?.[name] : void 0;
    const isUntyped = !parent?.properties;
    return [isDeclared ? titleOf2(name) : name, /* @__PURE__ */ a3(Shown, { ...{ name, value, schema, isResult, isUntyped } }, name)];
  });
}
function schemaOf(properties) {
  return { properties: Object.fromEntries(properties.map((it) => [it.name, it.schema])) };
}
function Stored({ data, properties }) {
  const parent = schemaOf(properties);
  const current = Object.entries(data).filter(([name]) => !properties.some((it) => it.name === name && isObsolete(it)));
  const entries = byRank(current, ([name]) => commonRank(name));
  const usual = entries.filter(([name, value]) => isDefault(parent.properties?.[name], value));
  const folded = entries.length > SHORT_RECORD && usual.length < entries.length ? usual : [];
  return /* @__PURE__ */ a3(Card, { children: [
    /* @__PURE__ */ a3(
      Facts,
      {
        facts: factsOf2(
          entries.filter((it) => !folded.includes(it)),
          parent
        )
      }
    ),
    folded.length > 0 && /* @__PURE__ */ a3("details", { children: [
      /* @__PURE__ */ a3("summary", { children: count(folded.length, "default value") }),
      /* @__PURE__ */ a3(Facts, { facts: factsOf2(folded, parent) })
    ] })
  ] });
}
function Result3({ answer, properties = [] }) {
  const data = Object.entries({ ...answer.data, ...answer.auth }).filter(([, value]) => !isEmpty(value));
  const ordered = byRank(data, ([name, value]) => isSecretResult(name, value) ? 0 : commonRank(name));
  const facts = factsOf2(ordered, schemaOf(properties), true);
  const text2 = typeof answer.data?.plaintext === "string" ? decodedText(answer.data.plaintext) : void 0;
  if (text2) facts.push(["As text", /* @__PURE__ */ a3(Masked, { value: text2, what: "text" }, "text")]);
  if (answer.lease_id) {
    facts.push(["Lease ID", /* @__PURE__ */ a3(Copyable, { value: answer.lease_id, what: "lease ID" }, "lease")]);
    facts.push(["Lease duration", /* @__PURE__ */ a3("span", { children: duration(answer.lease_duration ?? 0) }, "time")]);
  }
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Warnings, { warnings: answer.warnings }),
    answer.lease_id && /* @__PURE__ */ a3(ParentNotice, { subject: "These credentials" }),
    facts.length === 0 ? /* @__PURE__ */ a3(Notice, { tone: "good", children: "Done." }) : /* @__PURE__ */ a3(Card, { title: "Result", children: /* @__PURE__ */ a3(Facts, { facts }) })
  ] });
}

// web/forms/actions.tsx
var VERBS = ["write", "read", "list", "delete"];
var LABELS = { read: "Get", list: "List", delete: "Delete" };
var SUGGESTIONS_MAX2 = 200;
function actionLink(path, action) {
  return pageLink(path, { action: action.endpoint.template });
}
function mayRun(place, action) {
  return place.may(action.endpoint, ...VERBS);
}
function allows(can, endpoint2, path, verb) {
  if (!endpoint2[verb]) return false;
  if (endpoint2.needsNoToken) return true;
  if (verb === "write") return can(path, "update") || endpoint2.distinguishesCreate && can(path, "create");
  return can(verb === "list" ? `${path}/` : path, verb);
}
function useAllowed(place, actions, item) {
  const pathOf = ({ endpoint: endpoint2 }) => place.path + fill(endpoint2.template, () => item);
  const can = useCan(actions.flatMap((it) => [pathOf(it), `${pathOf(it)}/`]));
  return actions.filter(
    (it) => it.endpoint.parameters.length > 1 ? can.isKnown && mayRun(place, it) : VERBS.some((verb) => allows(can, it.endpoint, pathOf(it), verb))
  );
}
function ActionList({ actions, href }) {
  const isAmbiguous = (action) => actions.some((it) => it !== action && it.title === action.title);
  const titled = (it) => isAmbiguous(it) && it.endpoint.template.includes("{role") ? `${it.title} with a role` : it.title;
  const isRisky = ({ endpoint: endpoint2 }) => VERBS.every((verb) => !endpoint2[verb] || destroys(endpoint2, verb));
  return /* @__PURE__ */ a3("ul", { class: "action-list", children: actions.toSorted((a4, b2) => Number(isRisky(a4)) - Number(isRisky(b2))).map((it) => /* @__PURE__ */ a3("li", { children: [
    /* @__PURE__ */ a3("a", { href: href(it), class: isRisky(it) ? "risky" : void 0, children: titled(it) }),
    /* @__PURE__ */ a3("span", { class: "muted", children: [
      isRisky(it) && /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Destructive" }),
      " ",
      /* @__PURE__ */ a3(Description, { text: it.endpoint.description })
    ] })
  ] }, it.endpoint.template)) });
}
function send2(verb, path, body) {
  if (verb === "write") return api.write(path, body);
  const query = Object.fromEntries(Object.entries(body).map(([name, value]) => [name, toText(value)]));
  if (verb === "list") return api.list(path).then(({ keys }) => ({ data: { entries: keys.length ? keys : "None" } }));
  return api.call(verb === "read" ? "GET" : "DELETE", path, { query });
}
function verbsOf(endpoint2) {
  const isAlias = (verb) => (verb === "read" || verb === "delete") && endpoint2.write && endpoint2[verb]?.input.length;
  return VERBS.filter((verb) => endpoint2[verb] && !isAlias(verb));
}
function ActionPage({ place, action: { endpoint: endpoint2, title, subject }, trail, item }) {
  const [names2, setNames] = s2(subject && item ? { [subject]: item } : {});
  const [asked, setAsked] = s2();
  const path = place.path + fill(endpoint2.template, (name) => names2[name] || name.toUpperCase());
  const open2 = endpoint2.parameters.filter((it) => it.name !== subject);
  const can = useCan(open2.length === 0 ? [path, `${path}/`] : []);
  const isOffered = (verb) => open2.length > 0 || !can.isKnown ? place.may(endpoint2, verb) : allows(can, endpoint2, path, verb);
  const [main, ...others] = verbsOf(endpoint2).filter(isOffered);
  const input = main && main !== "list" ? endpoint2[main]?.input ?? [] : [];
  const fields = useFields(input);
  const [result, setResult] = useResult([path, fields.typed, fields.changes]);
  const execute = async (verb) => {
    setResult(void 0);
    setResult({ verb, answer: await send2(verb, path, verb === main ? fields.changes : {}) });
  };
  const start = useAction(
    async (verb) => {
      if (verb === main) fields.check();
      if (open2.some((it) => !names2[it.name])) throw new Error("Fill in the required fields first.");
      if (destroys(endpoint2, verb) || replaces(endpoint2, verb)) setAsked(verb);
      else await execute(verb);
    },
    [path]
  );
  const label = (verb) => LABELS[verb] ?? (others.length > 0 ? "Submit" : title);
  const buttons = others.map((verb) => /* @__PURE__ */ a3(Button, { risky: destroys(endpoint2, verb), onClick: () => start.run(verb), children: label(verb) }, verb));
  const intro = /* @__PURE__ */ a3(Description, { text: endpoint2.description });
  return /* @__PURE__ */ a3(Page, { ...{ title, trail, intro }, command: requestCommand(main ?? "read", path, fields.changes, input), children: [
    !main && /* @__PURE__ */ a3(Notice, { children: "Your token's policies do not allow this action." }),
    main && /* @__PURE__ */ a3("div", { class: "generated", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
      Form,
      {
        action: { ...start, run: () => start.run(main) },
        submit: label(main),
        danger: destroys(endpoint2, main),
        actions: buttons,
        children: [
          open2.map((it) => /* @__PURE__ */ a3(PathInput, { ...{ place, endpoint: endpoint2, names: names2, setNames }, property: it }, it.name)),
          fields.view
        ]
      }
    ) }) }),
    result && /* @__PURE__ */ a3(Outcome, { answer: result.answer, properties: endpoint2[result.verb]?.output }),
    asked && /* @__PURE__ */ a3(
      Question,
      {
        ...{ place, endpoint: endpoint2, title, path },
        verb: asked,
        item: names2[endpoint2.parameters[0]?.name ?? ""],
        onConfirm: () => execute(asked),
        onClose: () => setAsked(void 0)
      }
    )
  ] });
}
function Question({ place, endpoint: endpoint2, title, path, verb, item, ...handlers }) {
  const isLoss = destroys(endpoint2, verb);
  const name = isLoss && item || place.path.slice(0, -1);
  const loss = verb === "delete" && wholeLoss(endpoint2);
  const what = verb === "delete" && !/delete|destroy/i.test(title) ? `Delete ${loss || lowered(title)}` : title;
  return /* @__PURE__ */ a3(
    ConfirmDialog,
    {
      ...handlers,
      title: isLoss ? `${what} ${item ? "for" : "in"} ${name}?` : `${what}?`,
      verb: verb === "delete" ? "Delete" : "Confirm",
      name: isLoss ? name : void 0,
      children: [
        /* @__PURE__ */ a3(Description, { text: endpoint2.description }),
        " This applies to ",
        /* @__PURE__ */ a3(Name, { children: path }),
        "."
      ]
    }
  );
}
var announced = /* @__PURE__ */ new WeakSet();
function Outcome(props) {
  const element = _2(null);
  y2(() => {
    if (!announced.has(props.answer)) element.current?.focus();
    announced.add(props.answer);
  }, []);
  return /* @__PURE__ */ a3("section", { ref: element, class: "stack outcome", tabIndex: -1, "aria-label": "Result", children: /* @__PURE__ */ a3(Result3, { ...props }) });
}
function PathInput({ place, endpoint: endpoint2, property, names: names2, setNames }) {
  const source = place.model.sources.get(property);
  const uses = endpoint2.parameters.length > 1 ? void 0 : { [endpoint2.template]: verbsOf(endpoint2) };
  const items = useLoad(async () => source && loadUsable(place, source.list.template, uses), [uses, place.rules]);
  const title = source && property.name === "name" ? titleOf2(source.noun) : void 0;
  return /* @__PURE__ */ a3(
    Input,
    {
      property: { ...property, schema: { ...property.schema, title } },
      kind: "text",
      draft: names2[property.name] ?? "",
      suggestions: items.data?.names.slice(0, SUGGESTIONS_MAX2) ?? [],
      onChange: (draft) => setNames({ ...names2, [property.name]: String(draft) })
    }
  );
}

// web/forms/collection.tsx
var COLUMN = /(name|type|not_after|is_default|created_on)$/;
var COLUMNS_MAX = 4;
function CollectionView({ place, collection }) {
  const { title, noun, list: list2, item } = collection;
  const path = place.path + list2.template;
  const loaded = useLoad(() => api.list(path), [path]);
  const actions = collection.actions.filter((it) => mayRun(place, it));
  const create2 = collection.isCreatable && place.may(item, "write") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: pageLink(path, { new: 1 }), children: [
    "New ",
    noun
  ] });
  const next = actions.length > 0 ? "Add one with an action below." : "They appear here once they exist.";
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Await, { loaded, children: ({ keys, key_info }) => keys.length > 0 ? /* @__PURE__ */ a3(Items, { ...{ place, collection, keys, create: create2 }, details: key_info ?? {} }) : /* @__PURE__ */ a3(Empty, { icon: "layers", title: `No ${lowered(title)} yet`, actions: create2, children: create2 ? `Create the first ${noun}.` : next }) }),
    actions.length > 0 && /* @__PURE__ */ a3(Card, { title: "Actions", flush: true, children: /* @__PURE__ */ a3(ActionList, { actions, href: (it) => actionLink(path, it) }) })
  ] });
}
function Items({ place, collection, keys, details, create: create2 }) {
  const filter = useRoute().query.get("q") ?? "";
  const names2 = Object.keys(Object.values(details)[0] ?? {}).filter((name) => COLUMN.test(name));
  const rows = A2(() => {
    const text2 = (key) => [key, ...names2.map((name) => details[key]?.[name])].join(" ").toLowerCase();
    return keys.filter((key) => text2(key).includes(filter.toLowerCase()));
  }, [keys, filter]);
  const itemLink = (key) => /* @__PURE__ */ a3("a", { href: pageLink(place.path + fill(collection.item.template, () => key)), children: /* @__PURE__ */ a3(Name, { children: key }) });
  const columns = names2.slice(0, COLUMNS_MAX).map(
    (name, index) => ({
      title: titleOf2(name),
      kind: index > 0 ? "optional" : void 0,
      cell: (key) => /* @__PURE__ */ a3(Shown, { name, value: details[key]?.[name] ?? null })
    })
  );
  const first = { title: /^[\da-f-]{36}$/.test(keys[0] ?? "") ? "ID" : "Name", cell: itemLink };
  const search = (q) => go(pageLink(place.path + collection.list.template, { q }), { replace: true });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("div", { class: "list-bar", children: [
      /* @__PURE__ */ a3(SearchField, { label: `Filter ${lowered(collection.title)}`, value: filter, onChange: search }),
      create2
    ] }),
    rows.length === 0 ? /* @__PURE__ */ a3(Empty, { icon: "search", title: "Nothing matches", children: "Change or clear the filter." }) : /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(
      Table,
      {
        label: collection.title,
        columns: [first, ...columns],
        rows,
        rowKey: (key) => key
      },
      filter
    ) })
  ] });
}

// web/forms/save.ts
function methodOf(editor, mayPatch) {
  if (editor.patch && mayPatch) return "patch";
  return editor.distinguishesCreate || !editor.read ? "merge" : "resend";
}
async function findRecord(path, options) {
  try {
    return { record: await api.read(path, options) ?? null };
  } catch (error) {
    if (!hasStatus(error, 400, 404)) throw error;
    return { record: null, reason: error.status === 400 ? error.message : void 0 };
  }
}
async function readRecord(path, options) {
  return (await findRecord(path, options)).record;
}
async function exists(path, list2, name) {
  const record = await readRecord(path, { isQuiet: true }).catch(unlessDenied);
  if (record !== void 0) return record !== null;
  const listed = await api.list(list2).catch(unlessDenied);
  return listed?.keys.some((key) => key === name || key === name.toLowerCase()) || void 0;
}
function storedValues(input, record) {
  const nested = Object.entries(record).filter(([key]) => !input.some(({ name }) => name === key));
  const sources = [record, ...nested.map(([, value]) => value).filter(isObject)];
  const entries = input.flatMap(({ name }) => {
    const value = sources.find((source) => Object.hasOwn(source, name))?.[name];
    return value === void 0 ? [] : [[name, value]];
  });
  return Object.fromEntries(entries);
}
function unreadable(editor) {
  const isReturned = ({ name }) => editor.read?.output?.some((it) => it.name === name) ?? true;
  return (editor.write?.input ?? []).filter((it) => !isObsolete(it) && !isReturned(it));
}
function isReplacedWhole(editor) {
  const fields = (editor.write?.input ?? []).filter((it) => !isObsolete(it));
  return methodOf(editor, true) === "resend" && unreadable(editor).length * 2 > fields.length;
}
function bodyOf(method, input, stored, changes2) {
  if (method === "merge") return changes2;
  if (method === "resend") {
    const isKept = (name) => stored[name] !== null && !input.find((it) => it.name === name)?.schema.deprecated;
    return { ...Object.fromEntries(Object.entries(stored).filter(([name]) => isKept(name))), ...changes2 };
  }
  const entries = Object.entries(changes2).map(([name, value]) => {
    const before = stored[name];
    if (!isObject(value) || !isObject(before)) return [name, value];
    return [name, { ...Object.fromEntries(Object.keys(before).map((key) => [key, null])), ...value }];
  });
  return Object.fromEntries(entries);
}
function sendRecord(method, path, body) {
  return api.call(method === "patch" ? "PATCH" : "POST", path, { body });
}

// web/forms/editor.tsx
function useEnding(endpoint2, message, typed) {
  const finish = useFinish(typed);
  const [ending, setEnding] = useResult([]);
  const end = (answer, next) => {
    const later = endpoint2.read?.output ?? endpoint2.write?.output ?? [];
    const once = Object.entries(answer.data ?? {}).filter(([name]) => !later.some((it) => it.name === name));
    const mustBeSeen = once.length > 0 || Boolean(answer.warnings?.length);
    const isOver = finish(message, mustBeSeen ? void 0 : next);
    setEnding(mustBeSeen ? { answer: { ...answer, data: Object.fromEntries(once) }, next, isOver } : void 0);
    return isOver;
  };
  const view = ending && /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Result3, { answer: ending.answer, properties: endpoint2.write?.output }),
    ending.isOver && /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(Button, { kind: "primary", href: ending.next, children: "Continue" }) })
  ] });
  return { end, view, isOver: ending?.isOver };
}
function CreatePage({ place, collection }) {
  const { item, noun, list: list2 } = collection;
  const input = item.write?.input ?? [];
  const [name, setName] = s2("");
  const fields = useFields(input);
  const ending = useEnding(item, `Created the ${noun} ${name}`, [name, fields.typed]);
  const [created, setCreated] = s2();
  useUnsaved(!ending.isOver && (fields.isChanged || name !== ""));
  const path = place.path + fill(item.template, () => name || "NAME");
  const [isAsking, setAsking] = s2(false);
  const write3 = async () => {
    if (!ending.end(await sendRecord("merge", path, fields.changes), pageLink(path))) setCreated(name);
  };
  const create2 = useAction(async () => {
    fields.check();
    if (name.includes("/")) throw new Error("The name cannot contain a slash.");
    const found = created !== name && await exists(path, place.path + list2.template, name);
    if (found) throw new Error(`This ${noun} already exists. Choose another name, or edit it.`);
    if (found === void 0) setAsking(true);
    else await write3();
  });
  const back = pageLink(place.path + list2.template);
  const help = /* @__PURE__ */ a3(Description, { text: item.parameters[0]?.schema.description });
  return /* @__PURE__ */ a3(
    Page,
    {
      title: `New ${noun}`,
      trail: [...place.trail, { label: collection.title, href: back }],
      command: requestCommand("write", path, fields.changes, input),
      children: [
        ending.view,
        !ending.isOver && /* @__PURE__ */ a3("div", { class: "generated", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
          Form,
          {
            action: create2,
            submit: created === name ? "Save" : "Create",
            actions: /* @__PURE__ */ a3(Button, { href: back, children: "Cancel" }),
            children: [
              /* @__PURE__ */ a3(TextField, { label: "Name", required: true, value: name, onChange: setName, help }),
              fields.view
            ]
          }
        ) }) }),
        isAsking && /* @__PURE__ */ a3(ConfirmDialog, { title: "Create anyway?", verb: "Create anyway", onConfirm: write3, onClose: () => setAsking(false), children: [
          "Your token cannot check whether this ",
          noun,
          " exists. If it does, this can overwrite it."
        ] })
      ]
    }
  );
}
function EditPage({ title, trail, editor, method, path, target, ...props }) {
  const [record, setRecord] = s2(props.record);
  const input = editor.write?.input ?? [];
  const replaces2 = isReplacedWhole(editor);
  const stored = record && !replaces2 ? storedValues(input, record) : void 0;
  const fields = useFields(input, stored);
  const ending = useEnding(editor, "Saved", fields.typed);
  const [isAsking, setAsking] = s2(false);
  useUnsaved(!ending.isOver && fields.isChanged);
  const atRisk = method === "resend" ? unreadable(editor).filter((it) => !(it.name in fields.changes)) : [];
  const save3 = async (isConfirmed) => {
    const latest2 = await readRecord(path, { isQuiet: true });
    if (record && !latest2) throw new Error("This entry was deleted while you edited it. Nothing was saved.");
    if (latest2 && !isConfirmed && (replaces2 || atRisk.length > 0)) return setAsking(true);
    const base = method === "resend" && latest2 && !replaces2 ? storedValues(input, latest2) : stored ?? {};
    const answer = await sendRecord(method, target, bodyOf(method, input, base, fields.changes));
    if (!ending.end(answer, pageLink(path))) setRecord({ ...record, ...fields.changes });
  };
  const submit = useAction(async () => {
    fields.check();
    await save3(false);
  });
  const needed = Object.entries(bodyOf(method, input, stored ?? {}, fields.changes)).filter(
    ([name, value]) => name in fields.changes || !isDefault(input.find((it) => it.name === name)?.schema, value)
  );
  const command2 = requestCommand(method === "patch" ? "patch" : "write", target, Object.fromEntries(needed), input);
  const cancel = /* @__PURE__ */ a3(Button, { href: pageLink(path), children: "Cancel" });
  return /* @__PURE__ */ a3(Page, { title, trail, command: command2, children: [
    ending.view,
    !ending.isOver && /* @__PURE__ */ a3("div", { class: "generated", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action: submit, submit: "Save", disabled: stored && !fields.isChanged, actions: cancel, children: fields.view }) }) }),
    isAsking && /* @__PURE__ */ a3(
      ConfirmDialog,
      {
        title: "Save anyway?",
        verb: "Save anyway",
        name: replaces2 ? path.split("/").pop() : void 0,
        onConfirm: () => save3(true),
        onClose: () => setAsking(false),
        children: replaces2 ? "This replaces everything stored here. This cannot be undone." : `The server never returns these fields, so saving can erase them: ${atRisk.map((it) => lowered(titleOf2(it.name))).join(", ")}. If you use one, cancel and enter it again.`
      }
    )
  ] });
}

// web/forms/record.tsx
function RecordPage(props) {
  const { place, endpoint: endpoint2, name, parent, collection } = props;
  const { query } = useRoute();
  const action = collection?.itemActions.find((it) => it.endpoint.template === query.get("action"));
  const href = pageLink(place.path + fill(endpoint2.template, () => name));
  const trail = [...place.trail, parent, { label: name, href }];
  if (action) return /* @__PURE__ */ a3(ActionPage, { ...{ place, action, trail }, item: name }, action.endpoint.template);
  return /* @__PURE__ */ a3(Details2, { ...props, trail, isEditing: query.has("edit") }, query.has("edit"));
}
function Details2(props) {
  const { place, endpoint: endpoint2, name, parent, collection, trail } = props;
  const editor = collection?.editor ?? endpoint2;
  const [path = "", target = ""] = [endpoint2, editor].map((it) => place.path + fill(it.template, () => name));
  const can = useCan([path, target]);
  const loaded = useLoad(async () => endpoint2.read ? findRecord(path) : { record: {}, reason: void 0 }, [path]);
  const record = loaded.data?.record;
  const method = methodOf(editor, can(target, "patch"));
  const verb = !record ? "Configure" : isReplacedWhole(editor) ? "Replace" : "Edit";
  const mayWrite = method === "patch" || can(target, record || !editor.distinguishesCreate ? "update" : "create");
  const mayEdit = editor.write && mayWrite && record !== void 0 && (record !== null || !collection);
  if (props.isEditing && record !== void 0 && can.isKnown) {
    return /* @__PURE__ */ a3(EditPage, { title: verb, ...{ trail, editor, method, path, target, record } });
  }
  const remove2 = async () => {
    const { warnings } = await api.call("DELETE", path);
    if (!warnings?.length) toast(`Deleted ${name}`);
    go(parent.href);
  };
  const edit = mayEdit && /* @__PURE__ */ a3(Button, { kind: collection ? void 0 : "primary", icon: "edit", href: pageLink(path, { edit: 1 }), children: verb });
  const { loss, ...question } = deletionOf(props);
  const buttons = record && /* @__PURE__ */ a3($, { children: [
    edit,
    endpoint2.delete && can(path, "delete") && /* @__PURE__ */ a3(ConfirmButton, { verb: "Delete", icon: "trash", ...question, onConfirm: remove2, children: [
      /* @__PURE__ */ a3(LockoutWarning, { path }),
      loss,
      " This cannot be undone."
    ] })
  ] });
  const intro = collection ? void 0 : endpoint2.description;
  const properties = [...endpoint2.read?.output ?? [], ...editor.write?.input ?? []];
  const line = command(endpoint2.read ? "read" : "delete", path);
  return /* @__PURE__ */ a3(Page, { title: name, trail: trail.slice(0, -1), intro, actions: buttons, command: line, children: [
    (record || isForbidden(loaded.error)) && props.card,
    /* @__PURE__ */ a3(Await, { loaded, children: ({ record: data, reason }) => {
      if (!endpoint2.read) return /* @__PURE__ */ a3(Notice, { children: "The server returns no details for this entry." });
      if (data) return /* @__PURE__ */ a3(Stored, { data, properties });
      const cause = reason && /* @__PURE__ */ a3("span", { class: "message", children: reason });
      return collection ? /* @__PURE__ */ a3(Empty, { icon: "search", title: `This ${collection.noun} does not exist`, children: [
        cause,
        "Choose another one from ",
        /* @__PURE__ */ a3("a", { href: parent.href, children: "the list" }),
        "."
      ] }) : /* @__PURE__ */ a3(Empty, { icon: "engine", title: "Not configured yet", actions: edit, children: [
        cause,
        mayEdit ? "Configure it to begin." : "Ask an administrator to configure it."
      ] });
    } }),
    collection && record !== null && /* @__PURE__ */ a3(ItemActions, { ...{ place, path, name }, actions: collection.itemActions, isFolded: Boolean(props.card) })
  ] });
}
var REVOKING_METHODS = ["approle", "aws", "azure", "cert", "jwt", "kubernetes", "oidc", "userpass"];
function revokesTokens({ path, type }, { template }) {
  return path.startsWith("auth/") && REVOKING_METHODS.includes(type) && /^(role|users|certs)\/[^/]+$/.test(template);
}
function deletionOf({ place, endpoint: endpoint2, name, collection }) {
  const mount = place.path.slice(0, -1);
  if (collection) {
    const { noun } = collection;
    const loss = noun === "key" ? "Clients can no longer use this key. If it encrypted any data, that data can no longer be decrypted." : revokesTokens(place, endpoint2) ? `This also revokes the service tokens of this ${noun}, with their child tokens and leases.` : `Tokens and credentials that were already issued for this ${noun} may remain valid.`;
    return { title: `Delete the ${noun} ${name}?`, name, loss };
  }
  const what = wholeLoss(endpoint2) ?? `the setting "${name}"`;
  return { title: `Delete ${what} in ${mount}?`, name: mount, loss: `This deletes ${what} in this mount.` };
}
function ItemActions(props) {
  const allowed2 = useAllowed(props.place, props.actions, props.name);
  const actions = byRank(allowed2, (it) => dailyRank(it.endpoint.template));
  if (actions.length === 0) return null;
  const list2 = /* @__PURE__ */ a3(ActionList, { actions, href: (it) => actionLink(props.path, it) });
  return props.isFolded ? /* @__PURE__ */ a3("details", { children: [
    /* @__PURE__ */ a3("summary", { children: "Advanced actions" }),
    /* @__PURE__ */ a3(Card, { flush: true, children: list2 })
  ] }) : /* @__PURE__ */ a3(Card, { title: "Actions", flush: true, children: list2 });
}

// web/forms/index.tsx
function MountPages(props) {
  return /* @__PURE__ */ a3(CurrentPlace.Provider, { value: props.place, children: /* @__PURE__ */ a3(MountPage, { ...props }) });
}
function MountPage(props) {
  const { place, rest, tasks } = props;
  const { query } = useRoute();
  const Task = tasks.pages?.get(query.get("task") ?? "");
  if (Task) return /* @__PURE__ */ a3(Task, { place }, query.toString());
  const { collections, settings, actions } = place.model;
  const listed = collections.find((it) => it.list.template === rest);
  const action = (listed?.actions ?? (rest ? [] : actions)).find((it) => it.endpoint.template === query.get("action"));
  const tabLink = (label) => ({ label, href: pageLink(place.path, { tab: label.toLowerCase() }) });
  if (action) {
    const trail = [...place.trail, listed ? listLink(props, listed) : tabLink("Actions")];
    return /* @__PURE__ */ a3(ActionPage, { ...{ place, action, trail } }, action.endpoint.template);
  }
  if (listed?.isCreatable && query.has("new")) return /* @__PURE__ */ a3(CreatePage, { place, collection: listed }, rest);
  if (listed || rest === "") return /* @__PURE__ */ a3(Overview4, { ...props });
  const setting = settings.find((it) => it.endpoint.template === rest);
  if (setting) {
    return /* @__PURE__ */ a3(
      RecordPage,
      {
        place,
        endpoint: setting.endpoint,
        name: setting.title,
        parent: tabLink("Settings")
      },
      rest
    );
  }
  for (const collection of collections) {
    const prefix = collection.item.template.split("{")[0] ?? "";
    const [name, parent] = [rest.slice(prefix.length), listLink(props, collection)];
    if (!rest.startsWith(prefix) || name.includes("/")) continue;
    const own = !["advanced", "edit", "action"].some((it) => query.has(it)) && ownPages(tasks, collection);
    if (own) return /* @__PURE__ */ a3(own.Item, { ...{ place, name, parent } }, rest);
    const card = collection.list.template === "role" && tasks.RoleCard && /* @__PURE__ */ a3(tasks.RoleCard, { mount: place.path, name });
    return /* @__PURE__ */ a3(RecordPage, { ...{ place, name, parent, collection, card }, endpoint: collection.item }, rest);
  }
  return /* @__PURE__ */ a3(Page, { title: rest, trail: place.trail, command: command("path-help", place.path), children: /* @__PURE__ */ a3(Empty, { icon: "search", title: "This page does not exist", children: [
    "Go back to ",
    /* @__PURE__ */ a3("a", { href: pageLink(place.path), children: "the mount" }),
    "."
  ] }) });
}
function ownPages({ own }, { list: list2 }) {
  return own?.find(({ template }) => template === list2.template);
}
function listLink({ place, tasks }, collection) {
  return {
    label: (ownPages(tasks, collection) ?? collection).title,
    href: pageLink(place.path + collection.list.template)
  };
}
function listTabs(props) {
  const { place, rest, tasks } = props;
  const mayList = (it) => place.may(it.list, "list") || it.list.template === "certs" && mayIssue(place);
  const lists = place.model.collections.filter((it) => mayList(it) || it.list.template === rest);
  const rank = (it) => tasks.daily?.indexOf(it.list.template) ?? -1;
  return byRank(lists, rank).map((collection) => {
    const pages = ownPages(tasks, collection);
    const List3 = pages?.List ?? CollectionView;
    return {
      ...listLink(props, collection),
      isCurrent: collection.list.template === rest,
      isDaily: rank(collection) >= 0,
      command: pages?.command(place) ?? command("list", place.path + collection.list.template),
      view: /* @__PURE__ */ a3(List3, { ...{ place, collection } }, collection.list.template)
    };
  });
}
function tabsOf(props, wanted) {
  const {
    place,
    tasks: { home }
  } = props;
  const tabs = listTabs(props);
  const add2 = (label, actions2, href) => {
    if (actions2.length === 0) return;
    const tab = label.toLowerCase();
    tabs.push({
      label,
      href: pageLink(place.path, { tab }),
      isCurrent: wanted === tab,
      command: command("path-help", place.path),
      view: /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(ActionList, { actions: actions2, href }) })
    });
  };
  const settings = place.model.settings.filter((it) => place.may(it.endpoint, "read"));
  add2("Settings", settings, (it) => pageLink(place.path + it.endpoint.template));
  const actions = place.model.actions.filter((it) => mayRun(place, it));
  const rank = ({ endpoint: endpoint2 }) => endpoint2.parameters.length > 1 ? -1 : dailyRank(endpoint2.template);
  add2("Actions", byRank(actions, rank), (it) => actionLink(place.path, it));
  if (!home || tabs.length === 0) return tabs;
  return [
    {
      label: home.label,
      href: pageLink(place.path),
      isCurrent: false,
      isDaily: true,
      view: /* @__PURE__ */ a3(home.View, { place })
    },
    ...tabs
  ];
}
function Overview4(props) {
  const { place, intro, actions } = props;
  const tabs = tabsOf(props, useRoute().query.get("tab"));
  const current = tabs.find((it) => it.isCurrent) ?? tabs[0];
  const line = current ? current.command : command("path-help", place.path);
  const [daily, others] = [tabs.filter((it) => it.isDaily), tabs.filter((it) => !it.isDaily)];
  const advanced = others[0] !== void 0 && { label: "Advanced", href: others[0].href };
  return /* @__PURE__ */ a3(
    Page,
    {
      title: place.trail.at(-1)?.label ?? "",
      trail: place.trail.slice(0, -1),
      ...{ intro, actions },
      command: line,
      children: [
        current && daily.length > 0 && /* @__PURE__ */ a3(Tabs, { tabs: [...daily, advanced], current: current.isDaily ? current.label : "Advanced" }),
        current && !current.isDaily && /* @__PURE__ */ a3(Tabs, { tabs: others, current: current.label, minor: daily.length > 0 }),
        current?.view ?? /* @__PURE__ */ a3(Empty, { icon: "lock", title: "Nothing to show", children: "Your policies do not grant access to any page in this mount. Ask an administrator." })
      ]
    }
  );
}

// web/engines/enable.tsx
var PURPOSES = /* @__PURE__ */ new Map([
  ["kv", "Static secrets, such as passwords and API keys"],
  ["database", "Dynamic database credentials"],
  ["pki", "X.509 certificates"],
  ["ssh", "SSH certificates and one-time passwords"],
  ["totp", "Time-based one-time passwords"],
  ["transit", "Encryption and signatures as a service"],
  ["approle", "Applications, with a role ID and secret ID"],
  ["aws", "IAM users and roles"],
  ["azure", "Managed identities and service principals"],
  ["cert", "Clients with a TLS certificate"],
  ["github", "GitHub users, with a personal access token"],
  ["jwt", "Applications and CI jobs, with a JWT"],
  ["kubernetes", "Pods, with their service account"],
  ["ldap", "Users in LDAP or Active Directory"],
  ["oidc", "Users, with single sign-on (SSO)"],
  ["userpass", "Users, with a username and password"]
]);
var FOR_PEOPLE = ["ldap", "oidc", "userpass"];
function EnablePage({ kind }) {
  const types = useLoad(() => api.read("sys/internal/ui/mount-types"), []);
  const [form, setForm] = s2({
    type: "",
    path: "",
    description: "",
    maxTtl: "",
    hasVersions: true,
    isShown: true
  });
  const set = (change) => setForm((last) => ({ ...last, ...change }));
  const { type, description, maxTtl } = form;
  const path = form.path.replace(/^\/+|\/+$/g, "") || type;
  const version = type === "kv" ? form.hasVersions ? "2" : "1" : void 0;
  const visibility = FOR_PEOPLE.includes(type) && form.isShown ? "unauth" : void 0;
  const enable = useAction(async () => {
    const config = { max_lease_ttl: maxTtl || void 0, listing_visibility: visibility };
    await api.write(`${kind.table}/${path}`, { type, description, config, options: version && { version } });
    toast(`Enabled ${path}/`);
    go(version ? link(`secrets/${path}/`) : pageLink(`${kind.prefix}${path}/`));
  });
  const line = command(
    `${kind.program} enable`,
    path !== type && `-path=${path}`,
    description && `-description=${description}`,
    version && `-version=${version}`,
    maxTtl && `-max-lease-ttl=${maxTtl}`,
    visibility && `-listing-visibility=${visibility}`,
    type || "TYPE"
  );
  const back = link(kind.section);
  return /* @__PURE__ */ a3(Page, { title: `Enable ${kind.noun}`, trail: [{ label: kind.title, href: back }], command: line, children: /* @__PURE__ */ a3(Await, { loaded: types, children: (all) => /* @__PURE__ */ a3("div", { class: "generated", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action: enable, submit: "Enable", disabled: !type, actions: /* @__PURE__ */ a3(Button, { href: back, children: "Cancel" }), children: [
    /* @__PURE__ */ a3(Types, { types: all[kind.member] ?? [], value: type, onChange: (type2) => set({ type: type2 }) }),
    /* @__PURE__ */ a3(
      TextField,
      {
        label: "Path",
        placeholder: type,
        value: form.path,
        onChange: (path2) => set({ path: path2 }),
        help: "The mount path, used by policies and clients. Defaults to the type."
      }
    ),
    /* @__PURE__ */ a3(TextField, { label: "Description", value: description, onChange: (description2) => set({ description: description2 }) }),
    /* @__PURE__ */ a3(
      TextField,
      {
        label: "Max lease TTL",
        placeholder: "e.g. 12h or 365d",
        value: maxTtl,
        onChange: (maxTtl2) => set({ maxTtl: maxTtl2 }),
        help: "The maximum TTL for leases and tokens from this mount. Defaults to the server's maximum."
      }
    ),
    version && /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Keep version history (KV v2)",
        value: form.hasVersions,
        onChange: (hasVersions) => set({ hasVersions })
      }
    ),
    FOR_PEOPLE.includes(type) && /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Show on the login page",
        value: form.isShown,
        onChange: (isShown) => set({ isShown })
      }
    )
  ] }) }) }) }) });
}
function Types({ types, value, onChange }) {
  return /* @__PURE__ */ a3("fieldset", { class: "mount-types", children: [
    /* @__PURE__ */ a3("legend", { children: "Type" }),
    types.map((type) => /* @__PURE__ */ a3("label", { children: [
      /* @__PURE__ */ a3("input", { type: "radio", name: "type", value: type, checked: type === value, onChange: () => onChange(type) }),
      /* @__PURE__ */ a3("strong", { children: type }),
      /* @__PURE__ */ a3("span", { class: "muted", children: PURPOSES.get(type) })
    ] }, type))
  ] });
}

// web/pki/certificates.ts
var PAGE_SIZE2 = 1e3;
var WARNING_MS = 30 * 864e5;
async function revokedSerials(mount, signal) {
  try {
    return new Set((await api.list(`${mount}certs/revoked`, { signal })).keys);
  } catch (error) {
    if (isForbidden(error)) return void 0;
    throw error;
  }
}
async function loadCertificates(mount, signal, progress) {
  const revoked = await revokedSerials(mount, signal);
  let found = { all: [], denied: 0 };
  for (let after; ; ) {
    const query = { limit: PAGE_SIZE2, after };
    const { keys, key_info } = await api.list(`${mount}certs/detailed`, { query, signal });
    const page = keys.flatMap((serial) => {
      const details = key_info?.[serial];
      return details ? [{ ...details, serial, isRevoked: revoked?.has(serial) }] : [];
    });
    if (keys.length === 0) return found;
    after = keys.at(-1);
    found = { all: found.all.concat(page), denied: found.denied + keys.length - page.length };
    if (found.all.length >= PAGE_SIZE2) progress(found);
  }
}
function nameOf3(certificate) {
  return certificate.common_name || certificate.dns_names[0] || certificate.serial;
}
function stateOf2({ isRevoked, not_before, not_after }) {
  const end = Date.parse(not_after);
  const left = end - Date.now();
  if (isRevoked) return "revoked";
  if (left <= 0) return "expired";
  if (left < Math.min(WARNING_MS, (end - Date.parse(not_before)) / 3)) return "expiring";
  return isRevoked === void 0 ? "unchecked" : "valid";
}
function sorted(certificates, order) {
  const collator = new Intl.Collator("en", { numeric: true });
  if (order === "name") return certificates.toSorted((a4, b2) => collator.compare(nameOf3(a4), nameOf3(b2)));
  const key = (it) => {
    if (order === "newest") return -Date.parse(it.not_before);
    const end = Date.parse(it.not_after);
    return it.isRevoked || end <= Date.now() ? Number.MAX_SAFE_INTEGER - end : end;
  };
  const keyed = certificates.map((it) => [key(it), it]);
  return keyed.sort((a4, b2) => a4[0] - b2[0]).map(([, it]) => it);
}
function matching(certificates, filter, state) {
  const text2 = filter.trim().toLowerCase();
  const hasText = (it) => `${it.common_name} ${it.dns_names} ${it.serial}`.toLowerCase().includes(text2);
  const hasState = (it) => state === "valid" ? !/expired|revoked/.test(stateOf2(it)) : stateOf2(it) === state;
  return certificates.filter((it) => hasText(it) && (!state || hasState(it)));
}

// web/pki/facts.tsx
function Sans({ facts }) {
  const addresses = facts.dnsNames.filter(looksLikeIp);
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Entries, { entries: facts.sans }),
    addresses.length > 0 && /* @__PURE__ */ a3("p", { class: "field-remark", children: [
      "The certificate has ",
      /* @__PURE__ */ a3(Entries, { entries: addresses }),
      " as a DNS name. Clients accept an IP address only as an IP SAN."
    ] })
  ] });
}
function certificateFacts(facts) {
  return [
    !!facts.subject && ["Subject", /* @__PURE__ */ a3(Name, { children: facts.subject }, "subject")],
    facts.sans.length > 0 && ["SANs", /* @__PURE__ */ a3(Sans, { facts }, "sans")],
    ["Signed by", /* @__PURE__ */ a3(Name, { children: facts.issuer }, "issuer")],
    ["Valid from", /* @__PURE__ */ a3(Moment, { at: facts.notBefore / 1e3 }, "start")],
    ["Valid until", /* @__PURE__ */ a3(Moment, { at: facts.notAfter / 1e3 }, "end")],
    ["Key", facts.key],
    ["Serial number", /* @__PURE__ */ a3(Copyable, { value: facts.serial, what: "serial number" }, "serial")]
  ];
}

// web/tasks/parts.tsx
function useValues(initial) {
  const [values, setValues] = s2(initial);
  const bind = (key) => ({
    value: values[key],
    onChange: (value) => setValues((last) => ({ ...last, [key]: value }))
  });
  return { values, bind };
}
function checkedName(what, name) {
  if (/^\w([\w.-]*\w)?$/.test(name)) return name;
  throw new Error(
    `The ${what} can contain only letters, digits, "_", "-" and ".", and cannot start or end with "-" or ".".`
  );
}
function useChoice(place, list2, uses, preset) {
  const [chosen, choose] = s2(preset);
  const { data, error, reload } = useLoad(() => loadUsable(place, list2, uses), [place.path, list2, place.rules]);
  const { names: names2 = [], isPartial = false } = data ?? {};
  const name = chosen !== void 0 && (isPartial || names2.includes(chosen)) ? chosen : names2[0] ?? "";
  return { ...data, name, isOffered: isPartial || names2.length > 0, error, choose, reload };
}
function ChoiceField({ label, choice }) {
  const { name, names: names2 = [], choose } = choice;
  if (!choice.isPartial) return /* @__PURE__ */ a3(SelectField, { label, value: name, options: names2, onChange: choose });
  return /* @__PURE__ */ a3(SuggestField, { label, required: true, value: name, suggestions: names2, onChange: choose });
}
function NoChoice({ choice, what, actions, children }) {
  if (!choice.names) return choice.error ? /* @__PURE__ */ a3(ErrorNotice, { error: choice.error, retry: choice.reload }) : /* @__PURE__ */ a3(Loading, {});
  return choice.isEmpty ? /* @__PURE__ */ a3(Empty, { icon: "layers", title: `No ${what} yet`, actions, children }) : /* @__PURE__ */ a3(Empty, { icon: "lock", title: `No ${what} available`, actions, children: [
    "Your policies do not allow you to use any ",
    what,
    " in this mount. Ask an administrator for access."
  ] });
}
function DownloadButton({ file, text: text2, children }) {
  return /* @__PURE__ */ a3(Button, { icon: "download", onClick: () => download(file, `${text2.trimEnd()}
`), children });
}

// web/pki/x509.ts
var NAMES = {
  "550403": "CN",
  "550405": "serialNumber",
  "550406": "C",
  "550407": "L",
  "550408": "ST",
  "550409": "street",
  "55040a": "O",
  "55040b": "OU",
  "550411": "postalCode",
  "0992268993f22c640101": "UID",
  "0992268993f22c640119": "DC",
  "2a864886f70d010901": "emailAddress",
  "2a864886f70d010101": "RSA",
  "2a8648ce3d030107": "ECDSA P-256",
  "2b81040022": "ECDSA P-384",
  "2b81040023": "ECDSA P-521",
  "2b6570": "Ed25519"
};
var [SUBJECT_KEY_ID, AUTHORITY_KEY_ID, SANS] = ["551d0e", "551d23", "551d11"];
var [OTHER_NAME2, EMAIL, DNS, URI2, IP] = [160, 129, 130, 134, 135];
var [VERSION, EXTENSIONS, KEY_ID, UTC_TIME, BMP_STRING] = [160, 163, 128, 23, 30];
var hex = (element, separator = "") => Array.from(element?.content ?? [], (byte) => byte.toString(16).padStart(2, "0")).join(separator);
var textOf = (element) => new TextDecoder(element?.tag === BMP_STRING ? "utf-16be" : "utf-8").decode(element?.content);
function childrenOf(parent) {
  const elements = [];
  for (let rest = parent?.content ?? new Uint8Array(); rest.length >= 2; ) {
    const [tag = 0, first = 0] = rest;
    const start = first < 128 ? 2 : 2 + first - 128;
    const length = first < 128 ? first : rest.subarray(2, start).reduce((sum, byte) => sum * 256 + byte, 0);
    elements.push({ tag, content: rest.subarray(start, start + length) });
    rest = rest.subarray(start + length);
  }
  return elements;
}
function attributesOf(name) {
  const pairs = childrenOf(name).flatMap(childrenOf).map(childrenOf);
  return pairs.map(([type, value]) => `${NAMES[hex(type)] ?? "(other)"}=${textOf(value)}`).reverse();
}
function timeOf(element) {
  const text2 = textOf(element);
  const century = element?.tag !== UTC_TIME ? "" : text2 < "50" ? "20" : "19";
  return Date.parse((century + text2).replace(/^(.{4})(..)(..)(..)(..)(..)/, "$1-$2-$3T$4:$5:$6"));
}
function keyOf(info) {
  const [algorithm, bits] = childrenOf(info);
  const name = childrenOf(algorithm).flatMap((it) => NAMES[hex(it)] ?? [])[0] ?? "Other";
  if (name !== "RSA" || !bits) return name;
  const [modulus] = childrenOf(childrenOf({ content: bits.content.subarray(1) })[0]);
  return `RSA ${((modulus?.content.length ?? 1) - 1) * 8}`;
}
function extensionOf(fields, id) {
  const extensions = childrenOf(childrenOf(fields.find(({ tag }) => tag === EXTENSIONS))[0]).map(childrenOf);
  return childrenOf(extensions.find(([type]) => hex(type) === id)?.at(-1))[0];
}
function namesOtherKey(fields) {
  const authority = childrenOf(extensionOf(fields, AUTHORITY_KEY_ID)).find(({ tag }) => tag === KEY_ID);
  return !!authority && hex(authority) !== hex(extensionOf(fields, SUBJECT_KEY_ID));
}
function sanOf(name) {
  if ([EMAIL, DNS, URI2].includes(name.tag)) return textOf(name);
  if (name.tag === OTHER_NAME2) return `otherName:${textOf(childrenOf(childrenOf(name)[1])[0])}`;
  if (name.tag !== IP) return "(unsupported type)";
  return name.content.length === 4 ? name.content.join(".") : hex(name).replace(/(.{4})(?!$)/g, "$1:");
}
function parseCertificate(pem) {
  const content = Uint8Array.from(atob(pem.split("-----")[2] ?? ""), (character) => character.charCodeAt(0));
  const fields = childrenOf(childrenOf(childrenOf({ content })[0])[0]);
  const [serial, , issuer, validity, subject, key] = fields.filter(({ tag }) => tag !== VERSION);
  const [start, end] = childrenOf(validity);
  const names2 = attributesOf(subject);
  const altNames = childrenOf(extensionOf(fields, SANS));
  const sans = altNames.map(sanOf);
  return {
    subject: names2.join(", "),
    issuer: attributesOf(issuer).join(", "),
    commonName: names2.find((it) => it.startsWith("CN="))?.slice(3) ?? sans[0] ?? names2.join(", "),
    sans,
    dnsNames: altNames.filter(({ tag }) => tag === DNS).map(textOf),
    isRoot: hex(subject) === hex(issuer) && !namesOtherKey(fields),
    notBefore: timeOf(start),
    notAfter: timeOf(end),
    serial: hex(serial, ":").replace(/^00:/, ""),
    key: keyOf(key)
  };
}

// web/pki/issuers.tsx
var ISSUER_PAGES = {
  template: "issuers",
  title: "Issuers",
  command: (place) => command("list", "-detailed", `${place.path}issuers`),
  List: IssuerList,
  Item: IssuerPage
};
async function listIssuers(mount) {
  const { keys, key_info } = await api.list(`${mount}issuers`);
  return keys.flatMap((id) => key_info?.[id] ? [{ ...key_info[id], id }] : []);
}
function SetupButton({ place }) {
  const path = `${place.path}intermediate/set-signed`;
  if (!useCan([path])(path, "update")) return null;
  return /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: pageLink(place.path, { task: "setup" }), children: "Create a CA" });
}
function Marks({ issuer }) {
  return /* @__PURE__ */ a3($, { children: [
    issuer?.is_default && /* @__PURE__ */ a3(Badge, { tone: "good", children: "Default" }),
    " ",
    issuer?.key_id === "" && /* @__PURE__ */ a3(Badge, { children: "No private key" }),
    " ",
    issuer && Date.parse(issuer.not_after) < Date.now() && /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Expired" })
  ] });
}
function IssuerList({ place }) {
  const loaded = useLoad(() => listIssuers(place.path), [place.path]);
  const setup = /* @__PURE__ */ a3(SetupButton, { place });
  const name = (it) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("a", { href: pageLink(`${place.path}issuer/${it.id}`), children: /* @__PURE__ */ a3(Name, { children: it.common_name || it.id }) }),
    " ",
    /* @__PURE__ */ a3(Marks, { issuer: it })
  ] });
  return /* @__PURE__ */ a3(Await, { loaded, children: (issuers) => issuers.length === 0 ? /* @__PURE__ */ a3(Empty, { icon: "policy", title: "No issuers yet", actions: setup, children: 'An issuer signs certificates. To import an existing one, use the actions under "Advanced".' }) : /* @__PURE__ */ a3(Card, { flush: true, title: "Issuers", actions: setup, children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Issuers",
      rows: issuers.toSorted((a4, b2) => Number(b2.is_default) - Number(a4.is_default)),
      rowKey: (it) => it.id,
      columns: [
        { title: "Subject", cell: name },
        { title: "Name", kind: "optional", cell: (it) => /* @__PURE__ */ a3(Name, { children: it.issuer_name || "–" }) },
        { title: "Expires", cell: (it) => /* @__PURE__ */ a3(Time, { at: it.not_after }) }
      ]
    }
  ) }) });
}
async function loadIssuer(mount, reference) {
  const path = `${mount}issuer/${reference}`;
  const read2 = api.read(path).catch((error) => isForbidden(error) ? api.read(`${path}/json`) : Promise.reject(error));
  const [issuer, all] = await Promise.all([read2, listIssuers(mount)]);
  return {
    issuer,
    facts: parseCertificate(issuer.certificate),
    summary: all.find(({ id }) => id === issuer.issuer_id)
  };
}
function IssuerPage({ place, name, parent }) {
  const [path, config] = [`${place.path}issuer/${name}`, `${place.path}config/issuers`];
  const loaded = useLoad(() => loadIssuer(place.path, name), [path]);
  const can = useCan([config]);
  const { issuer, facts, summary } = loaded.data ?? {};
  const title = facts?.commonName || name;
  const makeDefault = async () => {
    const { default_follows_latest_issuer } = await api.read(config);
    await api.write(config, { default: issuer?.issuer_id, default_follows_latest_issuer });
    toast(`${title} is the default issuer`);
    loaded.reload();
  };
  const actions = issuer && /* @__PURE__ */ a3($, { children: [
    summary?.key_id && !summary.is_default && can(config, "read", "update") && /* @__PURE__ */ a3(ConfirmButton, { harmless: true, verb: "Make default", title: `Make ${title} the default?`, onConfirm: makeDefault, children: "It will sign certificates for all roles that use the default issuer." }),
    /* @__PURE__ */ a3(DownloadButton, { file: `${title}.pem`, text: issuer.certificate, children: "Download" }),
    /* @__PURE__ */ a3(Button, { href: pageLink(path, { advanced: 1 }), children: "Advanced" })
  ] });
  return /* @__PURE__ */ a3(
    Page,
    {
      ...{ title, actions },
      intro: /* @__PURE__ */ a3(Marks, { issuer: summary }),
      trail: [...place.trail, parent],
      command: command("read", path),
      children: /* @__PURE__ */ a3(Await, { loaded, children: ({ issuer: issuer2, facts: facts2 }) => /* @__PURE__ */ a3($, { children: [
        /* @__PURE__ */ a3(IssuerFacts, { ...{ issuer: issuer2, facts: facts2 } }),
        /* @__PURE__ */ a3(Chain, { name: title, pems: issuer2.ca_chain })
      ] }) })
    }
  );
}
function IssuerFacts({ issuer, facts }) {
  return /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
    Facts,
    {
      facts: [
        !!issuer.revoked && [
          "State",
          /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Revoked" }, "state")
        ],
        ["Type", facts.isRoot ? "Root CA" : "Intermediate CA"],
        ...certificateFacts(facts),
        ["Issuer ID", /* @__PURE__ */ a3(Copyable, { value: issuer.issuer_id, what: "issuer ID" }, "id")]
      ]
    }
  ) });
}
function Chain({ name, pems }) {
  const rows = pems.map((pem) => ({ pem, ...parseCertificate(pem) }));
  const whole = /* @__PURE__ */ a3(DownloadButton, { file: `${name} chain.pem`, text: pems.map((it) => it.trim()).join("\n"), children: "Download chain" });
  return /* @__PURE__ */ a3(Card, { flush: true, title: "Chain", actions: whole, children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Chain",
      rows,
      rowKey: (it) => it.pem,
      columns: [
        { title: "Certificate", cell: (it) => /* @__PURE__ */ a3(Name, { children: it.commonName }) },
        { title: "Signed by", cell: (it) => /* @__PURE__ */ a3(Name, { children: it.isRoot ? "Self-signed" : it.issuer }) },
        { title: "Expires", cell: (it) => /* @__PURE__ */ a3(Time, { at: it.notAfter / 1e3 }) }
      ]
    }
  ) });
}

// web/pki/certificate-pages.tsx
var CERTIFICATE_PAGES = {
  template: "certs",
  title: "Certificates",
  command: (place) => command("list", "-detailed", `${place.path}certs/detailed`),
  List: CertificateList,
  Item: CertificatePage
};
var STATES = {
  valid: ["Valid", "good"],
  expiring: ["Expires soon", "warning"],
  expired: ["Expired"],
  revoked: ["Revoked", "bad"],
  unchecked: ["Not expired"]
};
var FILTERS = { "": "All states", valid: "Valid", expiring: "Expires soon", expired: "Expired", revoked: "Revoked" };
var ORDERS = { "": "Next to expire", name: "By name", newest: "Newest first" };
function StateBadge({ certificate }) {
  const [text2, tone] = STATES[stateOf2(certificate)];
  return /* @__PURE__ */ a3(Badge, { tone, children: text2 });
}
function CertificateList({ place }) {
  const [partial, setPartial] = s2();
  const loaded = useLoad((signal) => loadCertificates(place.path, signal, setPartial), [place.path]);
  const hasIssuer = useLoad(() => listIssuers(place.path), [place.path]).data?.some((it) => it.key_id);
  const issue = mayIssue(place) && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: pageLink(place.path, { task: "issue" }), children: "Issue" });
  if (issue && isForbidden(loaded.error)) {
    return /* @__PURE__ */ a3(Empty, { icon: "policy", title: "Issue a certificate", actions: issue, children: "You do not have permission to list existing certificates." });
  }
  return /* @__PURE__ */ a3(Await, { loaded: { ...loaded, data: loaded.data ?? partial }, children: ({ all, denied }) => all.length + denied === 0 ? /* @__PURE__ */ a3(
    Empty,
    {
      icon: "policy",
      title: "No certificates yet",
      actions: hasIssuer ? issue : hasIssuer === false && /* @__PURE__ */ a3(SetupButton, { place }),
      children: hasIssuer ? "Issue the first one." : "This mount needs a certificate authority (CA) before it can issue one."
    }
  ) : /* @__PURE__ */ a3($, { children: [
    denied > 0 && /* @__PURE__ */ a3(Notice, { tone: "info", children: [
      "The list omits ",
      count(denied, "certificate"),
      " that your token cannot read."
    ] }),
    /* @__PURE__ */ a3(Certificates, { ...{ place, all }, isWhole: all === loaded.data?.all, issue })
  ] }) });
}
function Certificates(props) {
  const { place, all } = props;
  const { query } = useRoute();
  const view = { q: query.get("q") ?? "", state: query.get("state") ?? "", order: query.get("order") ?? "" };
  const ordered = A2(() => sorted(all, view.order), [all, view.order]);
  const rows = A2(() => matching(ordered, view.q, view.state), [ordered, view.q, view.state]);
  const show2 = (change) => go(pageLink(`${place.path}certs`, { ...view, ...change }), { replace: true });
  const select = (label, name2, options) => /* @__PURE__ */ a3("select", { "aria-label": label, value: view[name2], onChange: (event) => show2({ [name2]: event.currentTarget.value }), children: Object.entries(options).map(([value, text2]) => /* @__PURE__ */ a3("option", { value, children: text2 }, value)) });
  const name = (it) => /* @__PURE__ */ a3("a", { href: pageLink(`${place.path}cert/${it.serial}`), children: /* @__PURE__ */ a3(Name, { children: nameOf3(it) }) });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("div", { class: "list-bar", children: [
      /* @__PURE__ */ a3(SearchField, { label: "Filter by name or serial number", value: view.q, onChange: (q) => show2({ q }) }),
      select("State", "state", FILTERS),
      select("Order", "order", ORDERS),
      props.issue
    ] }),
    !props.isWhole && /* @__PURE__ */ a3(Notice, { children: [
      "Still loading: ",
      count(all.length, "certificate"),
      " so far."
    ] }),
    all[0]?.isRevoked === void 0 && /* @__PURE__ */ a3(Notice, { children: "Your token cannot list revoked certificates, so they are not marked." }),
    rows.length === 0 ? /* @__PURE__ */ a3(Empty, { icon: "search", title: "No certificates match", children: "Change the filter, or choose all states." }) : /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(
      Table,
      {
        label: "Certificates",
        rows,
        rowKey: (it) => it.serial,
        columns: [
          { title: "Name", cell: name },
          { title: "Expires", cell: (it) => /* @__PURE__ */ a3(Time, { at: it.not_after }) },
          { title: "State", cell: (it) => /* @__PURE__ */ a3(StateBadge, { certificate: it }) },
          { title: "Issuer", kind: "optional", cell: (it) => /* @__PURE__ */ a3(Name, { children: it.issuer }) },
          {
            title: "Serial number",
            kind: "optional",
            cell: (it) => /* @__PURE__ */ a3("code", { class: "muted", children: [
              it.serial.slice(0, 11),
              "…"
            ] })
          }
        ]
      },
      JSON.stringify(view)
    ) })
  ] });
}
function CertificatePage({ place, name: serial, parent }) {
  const [path, revokePath] = [`${place.path}cert/${serial}`, `${place.path}revoke`];
  const loaded = useLoad(async () => {
    const stored = await api.read(path);
    const facts = parseCertificate(stored.certificate);
    const [not_before, not_after] = [new Date(facts.notBefore).toJSON(), new Date(facts.notAfter).toJSON()];
    return { ...stored, facts, validity: { not_before, not_after, isRevoked: Boolean(stored.revocation_time) } };
  }, [path]);
  const can = useCan([revokePath]);
  const { data } = loaded;
  const title = data?.facts.commonName || serial;
  const revoke = async () => {
    const answer = await api.write(revokePath, { serial_number: serial });
    if (answer.data?.revocation_time) toast(`Revoked ${title}`);
    loaded.reload();
  };
  const actions = data && /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Button, { icon: "download", onClick: () => download(`${title}.pem`, `${data.certificate}
`), children: "Download" }),
    !data.revocation_time && can(revokePath, "update") && /* @__PURE__ */ a3(ConfirmButton, { verb: "Revoke", name: title, title: `Revoke ${title}?`, onConfirm: revoke, children: "Clients that check revocation will reject this certificate. This cannot be undone." })
  ] });
  return /* @__PURE__ */ a3(Page, { ...{ title, actions }, trail: [...place.trail, parent], command: command("read", path), children: /* @__PURE__ */ a3(Await, { loaded, children: ({ facts, validity, certificate, revocation_time }) => /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
    Facts,
    {
      facts: [
        ["State", /* @__PURE__ */ a3(StateBadge, { certificate: validity }, "state")],
        !!revocation_time && ["Revoked at", /* @__PURE__ */ a3(Moment, { at: revocation_time }, "revoked")],
        ...certificateFacts(facts),
        ["Certificate", /* @__PURE__ */ a3(Copyable, { value: certificate, what: "certificate" }, "pem")]
      ]
    }
  ) }) }) });
}

// web/pki/issue.tsx
function allowedNames(role) {
  if (role.allow_any_name) return "any name";
  const names2 = role.allowed_domains.flatMap((domain) => [
    (role.allow_bare_domains || role.allow_glob_domains && domain.includes("*")) && domain,
    role.allow_subdomains && `subdomains of ${domain}`
  ]);
  return new Intl.ListFormat("en").format(names2.filter((name) => name !== false));
}
function sansHelp(role) {
  const kinds = "Subject alternative names: DNS names, IP addresses, email addresses or URIs.";
  return role?.allow_ip_sans === false ? `${kinds} This role does not allow IP addresses.` : kinds;
}
var USES = { "issue/{role}": ["write"], "sign/{role}": ["write"] };
function IssuePage({ place }) {
  const role = useChoice(place, "roles", USES, useRoute().query.get("role") ?? void 0);
  const { values, bind } = useValues({ name: "", others: [], ttl: "", csr: "" });
  const [issued, setIssued] = useResult([]);
  const [isExpanded, setExpanded] = s2(false);
  const rules2 = useLoad(
    async () => role.names?.includes(role.name) ? api.read(`${place.path}roles/${role.name}`, { isQuiet: true }) : void 0,
    [role.name, role.names]
  ).data;
  const pathOf = (verb) => `${place.path}${verb}/${role.name || "ROLE"}`;
  const can = useCan(["issue", "sign"].map(pathOf));
  const needsCsr = can(pathOf("sign"), "update") && !can(pathOf("issue"), "update");
  const hasCsr = needsCsr || values.csr.trim() !== "";
  const path = pathOf(hasCsr ? "sign" : "issue");
  const options = Object.entries({ ttl: values.ttl.trim(), csr: values.csr.trim() }).filter(([, value]) => value);
  const body = { ...nameParameters(values.name.trim(), values.others, hasCsr), ...Object.fromEntries(options) };
  const issue = useAction(async () => setIssued(await api.write(path, body)), [path]);
  const domains = rules2 && allowedNames(rules2);
  return /* @__PURE__ */ a3(Page, { title: "Issue a certificate", trail: place.trail, command: requestCommand("write", path, body), children: issued ? /* @__PURE__ */ a3(Files, { answer: issued, place, onNext: () => setIssued(void 0) }) : !role.isOffered ? /* @__PURE__ */ a3(NoChoice, { choice: role, what: "roles", actions: /* @__PURE__ */ a3(SetupButton, { place }), children: 'A role defines which names a certificate can contain. Create a CA with its first role, or add one under "Roles".' }) : /* @__PURE__ */ a3("div", { class: "generated", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
    Form,
    {
      action: issue,
      submit: "Issue",
      disabled: !role.name,
      actions: /* @__PURE__ */ a3(Button, { href: pageLink(place.path), children: "Cancel" }),
      children: [
        /* @__PURE__ */ a3(ChoiceField, { label: "Role", choice: role }),
        /* @__PURE__ */ a3(
          TextField,
          {
            label: "Common name",
            required: !hasCsr && values.others.length === 0,
            help: hasCsr ? "Optional. By default, a role uses the names in the CSR and ignores those entered here." : domains && `This role allows ${domains}.`,
            ...bind("name")
          }
        ),
        /* @__PURE__ */ a3(
          ListField,
          {
            label: "SANs",
            split: wordsOf,
            placeholder: "e.g. db.example.com, 10.0.0.5",
            help: sansHelp(rules2),
            ...bind("others")
          }
        ),
        /* @__PURE__ */ a3(
          TextField,
          {
            label: "TTL",
            placeholder: rules2?.ttl ? `Default: ${duration(rules2.ttl)}` : "e.g. 12h or 30d",
            ...bind("ttl")
          }
        ),
        /* @__PURE__ */ a3("details", { open: hasCsr || isExpanded, onToggle: (event) => setExpanded(event.currentTarget.open), children: [
          /* @__PURE__ */ a3("summary", { children: "Use my own key (CSR)" }),
          /* @__PURE__ */ a3(
            TextField,
            {
              label: "Signing request",
              rows: 6,
              required: needsCsr,
              help: `A PEM-encoded CSR. ${needsCsr ? "Your policies require one for this role." : "Leave it empty to generate a key on the server."}`,
              ...bind("csr")
            }
          )
        ] })
      ]
    }
  ) }) }) });
}
function Files(props) {
  const { certificate, ca_chain, private_key } = props.answer.data;
  const facts = parseCertificate(certificate);
  const name = facts.commonName || facts.serial;
  const file = name.replace("*", "wildcard");
  const chain = ca_chain.map((it) => it.trim()).join("\n");
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Warnings, { warnings: props.answer.warnings }),
    private_key && /* @__PURE__ */ a3(Notice, { title: "Save the private key now", children: "The server does not store it." }),
    /* @__PURE__ */ a3(Card, { title: /* @__PURE__ */ a3(Name, { children: name }), children: [
      /* @__PURE__ */ a3("div", { class: "row", children: [
        private_key && /* @__PURE__ */ a3(DownloadButton, { file: `${file}.key`, text: private_key, children: "Private key" }),
        /* @__PURE__ */ a3(DownloadButton, { file: `${file}.pem`, text: certificate, children: "Certificate" }),
        /* @__PURE__ */ a3(DownloadButton, { file: `${file}.fullchain.pem`, text: `${certificate.trim()}
${chain}`, children: "Certificate with chain" })
      ] }),
      /* @__PURE__ */ a3(
        Facts,
        {
          facts: [
            ...certificateFacts(facts),
            !!private_key && ["Private key", /* @__PURE__ */ a3(Masked, { value: private_key, what: "private key" }, "key")]
          ]
        }
      )
    ] }),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { kind: "primary", href: pageLink(props.place.path), children: "Done" }),
      /* @__PURE__ */ a3(Button, { onClick: props.onNext, children: "Issue another" })
    ] })
  ] });
}

// web/tasks/flow.tsx
async function checkUnused(what, list2, name, advice = "Choose another name.") {
  const found = await exists(`${list2}/${name}`, list2, name);
  if (found) throw new Error(`The ${what} ${name} already exists. ${advice}`);
  const doubt = `Your token cannot check whether the ${what} ${name} exists.`;
  if (found === void 0 && !confirm(`${doubt} If it does, this can overwrite it. Create anyway?`))
    throw new Error(`${doubt} It needs read on ${list2}/${name}.`);
}
async function checkItem({ what, list: list2, name, isMountNew }, hasBegun) {
  const advice = "The failed request may have created it. Keep it, or delete it in another tab and continue.";
  if (hasBegun) await checkUnused(what, list2, name, advice);
  else if (!isMountNew) await checkUnused(what, list2, name);
}
async function checkRights(paths) {
  const can = await loadCapabilities(paths);
  const denied = paths.filter((path) => !can(path, "update") && !can(path, "create"));
  if (denied.length > 0) throw new Error(`Nothing was changed. Your token cannot write to ${denied.join(", ")}.`);
}
function Flow({ submit, check: check4, onDone, actions, children, ...props }) {
  const [progress, setProgress] = s2();
  const { current: results } = _2({});
  const { steps, done } = progress ?? { steps: props.steps.filter((it) => it !== false), done: 0 };
  useUnsaved(done > 0 && done < steps.length);
  const action = useAction(async () => {
    const { namespace: namespace2 } = route.value;
    if (done === 0) await check4();
    if (done === 0) await checkRights(steps.flatMap(({ paths }) => paths));
    for (const { creates } of steps.slice(done)) if (creates) await checkItem(creates, done > 0);
    for (const [at, step] of steps.entries()) {
      if (at < done) continue;
      if (route.value.namespace !== namespace2) return;
      await step.run(results);
      setProgress({ steps, done: at + 1 });
    }
    onDone(results);
  });
  return /* @__PURE__ */ a3("div", { class: "flow", children: [
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action, submit: done > 0 && !action.isBusy ? "Continue" : submit, actions, children: /* @__PURE__ */ a3("fieldset", { class: "stack", disabled: done > 0 || action.isBusy, children }) }) }),
    /* @__PURE__ */ a3(Card, { title: "Steps", children: /* @__PURE__ */ a3("ol", { class: "flow-steps", children: steps.map(({ title }, at) => /* @__PURE__ */ a3("li", { children: [
      /* @__PURE__ */ a3("span", { class: `badge ${at < done ? "good" : ""}`, children: at < done ? [
        /* @__PURE__ */ a3(Icon, { name: "check" }, "icon"),
        /* @__PURE__ */ a3("span", { class: "visually-hidden", children: "Done:" }, "text")
      ] : at + 1 }),
      /* @__PURE__ */ a3(Prose, { children: title })
    ] }, at)) }) })
  ] });
}

// web/pki/setup.tsx
var YEAR = 365 * 86400;
var KEYS = [
  ["ec", "ECDSA P-256"],
  ["rsa", "RSA, for legacy clients"]
];
var DEFAULTS = {
  domain: "",
  signer: "",
  rootName: "",
  rootYears: "10",
  name: "",
  years: "5",
  key: "ec",
  role: "server",
  address: serverAddress
};
async function setUrls(mount, address) {
  const current = await api.read(`${mount}config/urls`);
  if (Object.values(current).some((it) => Array.isArray(it) && it.length > 0)) return void 0;
  const base = `${address.replace(/\/+$/, "")}/v1/${encodePath(`${route.value.namespace}/${mount}`.replace(/^\//, ""))}`;
  const urls = {
    enable_templating: true,
    crl_distribution_points: [`${base}issuer/{{issuer_id}}/crl/der`],
    ocsp_servers: [`${base}ocsp`],
    issuing_certificates: [`${base}issuer/{{issuer_id}}/der`]
  };
  return api.write(`${mount}config/urls`, urls);
}
function rootSteps({ root, rootName, rootYears, key, address }) {
  const [entry, generate, ttl] = [
    `sys/mounts/${root.slice(0, -1)}`,
    `${root}root/generate/internal`,
    Number(rootYears) * YEAR
  ];
  return [
    {
      title: `Enable a PKI secrets engine at ${root} with a max TTL of ${rootYears} years`,
      paths: [entry],
      run: () => api.write(entry, { type: "pki", description: "Root CA", config: { max_lease_ttl: `${ttl}s` } })
    },
    {
      title: `Generate the root CA "${visible(rootName)}"`,
      paths: [generate, `${root}config/urls`],
      run: async () => {
        await setUrls(root, address);
        const body = {
          common_name: rootName,
          issuer_name: "root",
          key_type: key,
          key_bits: key === "rsa" ? 4096 : 256,
          ttl
        };
        return api.write(generate, body);
      }
    }
  ];
}
function intermediateSteps({ mount, root, name, years, key, address }) {
  const [generate, sign, store] = [
    `${mount}intermediate/generate/internal`,
    `${root}root/sign-intermediate`,
    `${mount}intermediate/set-signed`
  ];
  return [
    {
      title: `Generate a key and CSR for "${visible(name)}" in ${mount}, and set the CRL and OCSP URLs if they are missing`,
      paths: [generate, `${mount}config/urls`],
      run: async (results) => {
        await setUrls(mount, address);
        const body = { common_name: name, key_type: key, key_bits: key === "rsa" ? 3072 : 256 };
        const { data } = await api.write(generate, body);
        results.csr = data.csr;
        results.keyId = data.key_id;
      }
    },
    {
      title: `Sign the intermediate CA with ${root}, valid for ${years} years`,
      paths: [sign],
      run: async (results) => {
        const body = { csr: results.csr, common_name: name, ttl: Number(years) * YEAR, max_path_length: 0 };
        const answer = await api.write(sign, body);
        const chain = [...new Set([answer.data.certificate, ...answer.data.ca_chain].map((it) => it.trim()))];
        results.signed = chain.join("\n");
        results.root = chain.find((it) => parseCertificate(it).isRoot);
        dismissWarnings(({ code }) => code === "zero_path_length");
      }
    },
    {
      title: `Import the intermediate CA and its chain into ${mount}`,
      paths: [store],
      run: async (results) => {
        const answer = await api.write(store, { certificate: results.signed });
        results.issuer = Object.entries(answer.data.mapping).find(([, id]) => id === results.keyId)?.[0];
      }
    }
  ];
}
function roleStep({ mount, role, domain, key }) {
  const path = `${mount}roles/${role}`;
  const names2 = {
    allowed_domains: [domain],
    allow_bare_domains: true,
    allow_subdomains: true,
    allow_localhost: false,
    allow_ip_sans: false
  };
  return {
    title: `Create the role ${role}, which issues 30-day certificates for ${domain || "the domain"} and its subdomains`,
    paths: [path],
    creates: { what: "role", list: `${mount}roles`, name: role },
    run: async ({ issuer }) => {
      const isDefault2 = (await listIssuers(mount)).some((it) => it.is_default && it.id === issuer);
      return api.write(path, {
        ...names2,
        key_type: key,
        ttl: "30d",
        max_ttl: "90d",
        issuer_ref: isDefault2 ? "default" : issuer
      });
    }
  };
}
async function checkSigner({ root, years }) {
  const { certificate } = await api.read(`${root}issuer/default/json`).catch((error) => {
    throw new Error(`Cannot read the default issuer of ${root}: ${messageOf(error)}`);
  });
  if (parseCertificate(certificate).notAfter < Date.now() + Number(years) * YEAR * 1e3) {
    throw new Error(`The issuer in ${root} expires within ${years} years. Choose a shorter validity or a new root.`);
  }
  const tuning = await api.read(`sys/mounts/${root}tune`).catch(() => void 0);
  if (tuning && tuning.max_lease_ttl < Number(years) * YEAR) {
    throw new Error(`${root} cannot sign for ${years} years. Tune its max lease TTL first.`);
  }
}
async function check(plan) {
  if (!/^[a-z\d-]+(\.[a-z\d-]+)*$/.test(plan.domain))
    throw new Error("Enter a domain such as example.com, without a * or a scheme.");
  if (looksLikeIp(plan.domain))
    throw new Error("Enter a domain, not an IP address. You can allow IP SANs in the role afterwards.");
  if (![plan.years, plan.rootYears].every((it) => /^[1-9]\d?$/.test(it)))
    throw new Error("Enter the validity as a whole number of years from 1 to 99.");
  if (!/^https?:\/\/[^/\s]/.test(plan.address)) throw new Error("The address must begin with http:// or https://.");
  if (plan.signer) await checkSigner(plan);
  else if (Number(plan.years) >= Number(plan.rootYears))
    throw new Error("The root CA must be valid for longer than the intermediate CA.");
  checkedName("role name", plan.role);
}
function SetupPage({ place }) {
  const mounts = useLoad(() => loadMounts(ENGINES), []);
  const [outcome, setOutcome] = s2();
  const issue = outcome && /* @__PURE__ */ a3($, { children: [
    outcome.root && /* @__PURE__ */ a3(DownloadButton, { file: "root.pem", text: outcome.root, children: "Download root" }),
    /* @__PURE__ */ a3(Button, { kind: "primary", href: pageLink(place.path, { task: "issue", role: outcome.role }), children: "Issue a certificate" })
  ] });
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Create a CA",
      trail: place.trail,
      intro: "A root CA signs an intermediate CA, which issues your certificates. The CA keys never leave the server.",
      children: outcome ? /* @__PURE__ */ a3($, { children: [
        /* @__PURE__ */ a3(Notice, { tone: "good", title: "The CA is ready", children: "Add the root certificate to each client's trust store." }),
        !outcome.root && /* @__PURE__ */ a3(Notice, { tone: "warning", children: "The signing CA's chain has no root certificate. Get it from the parent CA." }),
        /* @__PURE__ */ a3(Card, { title: "Intermediate CA", children: /* @__PURE__ */ a3(Facts, { facts: certificateFacts(parseCertificate(outcome.signed)) }) }),
        /* @__PURE__ */ a3("div", { class: "row", children: issue })
      ] }) : /* @__PURE__ */ a3(Await, { loaded: mounts, children: (all) => /* @__PURE__ */ a3(SetupForm, { mount: place.path, all, onDone: setOutcome }) })
    }
  );
}
function SetupForm({ mount, all, onDone }) {
  const { values, bind } = useValues(DEFAULTS);
  const domain = values.domain.trim().toLowerCase();
  let fresh = `${mount.slice(0, -1)}-root/`;
  for (let number = 2; all.some(({ name }) => name === fresh); number++)
    fresh = `${mount.slice(0, -1)}-root-${number}/`;
  const named = (kind) => `${domain} ${kind} CA`.trim();
  const plan = {
    ...values,
    domain,
    mount,
    root: values.signer || fresh,
    rootName: values.rootName || named("Root"),
    name: values.name || named("Issuing")
  };
  const others = all.filter(({ name, type }) => type === "pki" && name !== mount);
  const signers = [
    ["", `A new root in ${fresh}`],
    ...others.map(({ name }) => [name, `The default issuer in ${name}`])
  ];
  return /* @__PURE__ */ a3(
    Flow,
    {
      submit: "Create CA",
      steps: [...values.signer ? [] : rootSteps(plan), ...intermediateSteps(plan), roleStep(plan)],
      check: () => check(plan),
      onDone: (results) => onDone({ ...results, role: plan.role }),
      actions: /* @__PURE__ */ a3(Button, { href: pageLink(mount), children: "Cancel" }),
      children: [
        /* @__PURE__ */ a3(
          TextField,
          {
            label: "Domain",
            required: true,
            placeholder: "e.g. example.com",
            help: "The first role issues certificates for this domain and its subdomains.",
            ...bind("domain")
          }
        ),
        /* @__PURE__ */ a3(SelectField, { label: "Root CA", options: signers, ...bind("signer") }),
        !values.signer && /* @__PURE__ */ a3("div", { class: "field-pair", children: [
          /* @__PURE__ */ a3(TextField, { label: "Root common name", placeholder: plan.rootName, ...bind("rootName") }),
          /* @__PURE__ */ a3(TextField, { label: "Root validity (years)", ...bind("rootYears") })
        ] }),
        /* @__PURE__ */ a3("div", { class: "field-pair", children: [
          /* @__PURE__ */ a3(TextField, { label: "Intermediate common name", placeholder: plan.name, ...bind("name") }),
          /* @__PURE__ */ a3(TextField, { label: "Intermediate validity (years)", ...bind("years") })
        ] }),
        /* @__PURE__ */ a3("div", { class: "field-pair", children: [
          /* @__PURE__ */ a3(SelectField, { label: "Key type", options: KEYS, ...bind("key") }),
          /* @__PURE__ */ a3(TextField, { label: "Role name", ...bind("role") })
        ] }),
        /* @__PURE__ */ a3(
          TextField,
          {
            label: "Server address",
            help: "Used for the CRL, OCSP and issuer URLs in certificates.",
            ...bind("address")
          }
        )
      ]
    }
  );
}

// web/tasks/roles.tsx
function RoleTask({ place, role, verb, intro, Setup: Setup3, children }) {
  const [isAdding, setAdding] = s2(false);
  const anyRole = `${place.path}roles/-`;
  const can = useCan([anyRole]);
  const done = (name) => {
    toast(`Created the role ${name}`);
    setAdding(false);
    role.choose(name);
    role.reload();
  };
  if (isAdding)
    return /* @__PURE__ */ a3(Setup3, { mount: place.path, onDone: done, actions: /* @__PURE__ */ a3(Button, { onClick: () => setAdding(false), children: "Cancel" }) });
  const button = (can(anyRole, "update") || can(anyRole, "create")) && /* @__PURE__ */ a3(Button, { kind: role.isEmpty ? "primary" : void 0, icon: "plus", onClick: () => setAdding(true), children: verb });
  if (role.isOffered) return children(button);
  return /* @__PURE__ */ a3(NoChoice, { choice: role, what: "roles", actions: button, children: intro });
}

// web/tasks/database.tsx
var SYSTEMS = [
  ["postgresql", "PostgreSQL"],
  ["mysql", "MySQL or MariaDB"]
];
var RIGHTS = [
  ["read", "Read all tables"],
  ["write", "Read and write all tables"]
];
var KINDS4 = [
  ["creds", "Dynamic (a new, temporary user)"],
  ["static-creds", "Static (an existing user)"]
];
var DEFAULTS2 = {
  system: "postgresql",
  host: "",
  database: "",
  username: "",
  password: "",
  hasTls: true,
  ca: "",
  rights: "read",
  name: ""
};
var REVOKE = "sys/leases/revoke";
function DatabaseView({ place }) {
  const dynamic = useChoice(place, "roles", { "creds/{name}": ["read"] });
  const fixed = useChoice(place, "static-roles", { "static-creds/{name}": ["read"] });
  const [wanted, setKind] = s2("creds");
  const kind = !fixed.isOffered ? "creds" : dynamic.names && !dynamic.isOffered ? "static-creds" : wanted;
  const isWaiting = !dynamic.isOffered && !fixed.names && !fixed.error;
  const role = kind === "creds" && !isWaiting ? dynamic : fixed;
  const choose = (name) => {
    setKind("creds");
    dynamic.choose(name);
  };
  const reload = () => {
    dynamic.reload();
    fixed.reload();
  };
  const hasBoth = dynamic.isOffered && fixed.isOffered;
  const intro = "The server creates a database user for each request and drops it when the lease expires.";
  return /* @__PURE__ */ a3(RoleTask, { ...{ place, intro }, role: { ...role, choose, reload }, verb: "Connect a database", Setup: Connect, children: (button) => /* @__PURE__ */ a3(Request, { path: `${place.path}${kind}/${role.name || "ROLE"}`, role, actions: button, children: hasBoth && /* @__PURE__ */ a3(SelectField, { label: "Credential type", options: KINDS4, value: kind, onChange: setKind }) }) });
}
function otherFacts(data) {
  return Object.entries(data).filter(([name]) => /(private_key|certificate)$/.test(name)).map(([name, value]) => [titleOf2(name), /* @__PURE__ */ a3(Shown, { name, value, isResult: true }, name)]);
}
function Request(props) {
  const { path, role, actions, children } = props;
  const [given, setGiven] = useResult([path]);
  const get = useAction(async () => {
    setGiven(void 0);
    setGiven({ ...await api.call("GET", path), at: Date.now() / 1e3 });
  }, [path]);
  const ttl = given?.lease_duration || given?.data.ttl || 0;
  const revoke = async () => {
    await api.write(REVOKE, { lease_id: given?.lease_id, sync: true });
    toast(`Revoked the credentials for ${given?.data.username}`);
    setGiven(void 0);
  };
  const can = useCan([REVOKE]);
  const revokeButton = given?.lease_id && can(REVOKE, "update") && /* @__PURE__ */ a3(ConfirmButton, { verb: "Revoke", title: "Revoke these credentials?", onConfirm: revoke, children: [
    "The database drops the user ",
    given.data.username,
    ". This cannot be undone."
  ] });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Card, { title: "Get credentials", actions, children: /* @__PURE__ */ a3("div", { class: "inline-form", children: /* @__PURE__ */ a3(Form, { action: get, submit: "Get credentials", children: [
      children,
      /* @__PURE__ */ a3(ChoiceField, { label: "Role", choice: role })
    ] }) }) }),
    /* @__PURE__ */ a3(Warnings, { warnings: given?.warnings }),
    given?.lease_id && /* @__PURE__ */ a3(ParentNotice, { subject: "These credentials" }),
    given && /* @__PURE__ */ a3(Card, { title: "Credentials", actions: revokeButton, children: /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          ["Username", /* @__PURE__ */ a3(Copyable, { value: given.data.username, what: "username" }, "user")],
          !!given.data.password && [
            "Password",
            /* @__PURE__ */ a3(Masked, { value: given.data.password, what: "password" }, given.at)
          ],
          ...otherFacts(given.data),
          !!given.lease_id && ["TTL", duration(ttl)],
          ttl > 0 && [given.lease_id ? "Valid until" : "Next rotation", /* @__PURE__ */ a3(Moment, { at: given.at + ttl }, "end")],
          !!given.lease_id && ["Lease ID", /* @__PURE__ */ a3(Copyable, { value: given.lease_id, what: "lease ID" }, "lease")]
        ]
      }
    ) }),
    /* @__PURE__ */ a3(Command, { text: command("read", path) })
  ] });
}
function statementsOf({ system, database, rights }) {
  const granted = rights === "read" ? "SELECT" : "SELECT, INSERT, UPDATE, DELETE";
  if (system === "mysql") {
    const tables = `\`${database.replaceAll("_", "\\_")}\`.*`;
    return [
      "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';",
      `GRANT ${granted} ON ${tables} TO '{{name}}'@'%';`
    ];
  }
  return [
    `CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}';`,
    `GRANT ${granted} ON ALL TABLES IN SCHEMA public TO "{{name}}";`,
    ...rights === "read" ? [] : ['GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO "{{name}}";']
  ];
}
function connectionOf({ system, host, database, username, password, hasTls, ca }) {
  const login = "{{username}}:{{password}}";
  const connection_url = system === "mysql" ? `${login}@tcp(${host})/?tls=${hasTls}` : `postgresql://${login}@${host}/${database}?sslmode=${hasTls ? "verify-full" : "disable"}`;
  return {
    plugin_name: `${system}-database-plugin`,
    connection_url,
    username,
    password,
    tls_ca: hasTls && ca || void 0
  };
}
function Connect({ mount, actions, onDone }) {
  const { values, bind } = useValues(DEFAULTS2);
  const name = values.name || values.database;
  const role = `${name || "NAME"}-${values.rights}`;
  const [config, rolePath] = [`${mount}config/${name}`, `${mount}roles/${role}`];
  const steps = [
    {
      title: `Verify and save the connection ${name}`,
      paths: [config],
      creates: { what: "connection", list: `${mount}config`, name },
      run: () => api.write(config, { ...connectionOf(values), allowed_roles: [role] })
    },
    {
      title: `Create the role ${role} (TTL 1h, max TTL 24h)`,
      paths: [rolePath],
      creates: { what: "role", list: `${mount}roles`, name: role },
      run: () => api.write(rolePath, {
        db_name: name,
        creation_statements: statementsOf(values),
        default_ttl: "1h",
        max_ttl: "24h"
      })
    }
  ];
  const check4 = () => {
    if (!/^([\w.-]+|\[[\da-f:]+\])(:\d+)?$/i.test(values.host))
      throw new Error("Enter a hostname or IP address, with an optional port.");
    checkedName("database name", values.database);
    checkedName("connection name", name);
  };
  return /* @__PURE__ */ a3(Flow, { ...{ steps, check: check4, actions }, submit: "Connect", onDone: () => onDone(role), children: [
    /* @__PURE__ */ a3("div", { class: "field-pair", children: [
      /* @__PURE__ */ a3(SelectField, { label: "Database type", options: SYSTEMS, ...bind("system") }),
      /* @__PURE__ */ a3(
        TextField,
        {
          label: "Host",
          required: true,
          placeholder: `db.example.com:${values.system === "mysql" ? 3306 : 5432}`,
          ...bind("host")
        }
      )
    ] }),
    /* @__PURE__ */ a3("div", { class: "field-pair", children: [
      /* @__PURE__ */ a3(TextField, { label: "Database", required: true, ...bind("database") }),
      /* @__PURE__ */ a3(TextField, { label: "Connection name", placeholder: values.database, ...bind("name") })
    ] }),
    /* @__PURE__ */ a3("div", { class: "field-pair", children: [
      /* @__PURE__ */ a3(
        TextField,
        {
          label: "Username",
          required: true,
          help: "This user must be able to create users and grant them privileges (WITH GRANT OPTION).",
          ...bind("username")
        }
      ),
      /* @__PURE__ */ a3(TextField, { label: "Password", type: "password", autocomplete: "new-password", required: true, ...bind("password") })
    ] }),
    /* @__PURE__ */ a3(
      SelectField,
      {
        label: "Privileges for new users",
        options: RIGHTS,
        help: values.system !== "mysql" && "Applies to the public schema.",
        ...bind("rights")
      }
    ),
    /* @__PURE__ */ a3(CheckField, { label: "Use TLS and verify the certificate", ...bind("hasTls") }),
    values.hasTls && /* @__PURE__ */ a3(
      TextField,
      {
        label: "CA certificate",
        rows: 3,
        help: "PEM-encoded. Defaults to the server's trust store.",
        ...bind("ca")
      }
    )
  ] });
}

// web/tasks/secret-ids.tsx
var LIST_STEP = 1e3;
var PAGE_SIZE3 = 10;
function pathsOf(role) {
  return {
    list: `${role}/secret-id/`,
    lookup: `${role}/secret-id-accessor/lookup`,
    destroy: `${role}/secret-id-accessor/destroy`
  };
}
async function listAccessors(path, limit, signal) {
  try {
    return (await api.list(path, { query: { limit }, signal })).keys;
  } catch (error) {
    if (!isForbidden(error)) throw error;
  }
  let accessors = [];
  while (accessors.length < limit) {
    const { keys } = await api.list(path, { query: { after: accessors.at(-1) ?? "", limit: "max" }, signal });
    if (keys.length === 0) break;
    accessors = accessors.concat(keys);
  }
  return accessors;
}
async function readSecretId(path, accessor) {
  try {
    return (await api.write(path, { secret_id_accessor: accessor }, { isQuiet: true })).data;
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    throw error;
  }
}
function SecretIds(props) {
  const paths = pathsOf(props.role);
  const can = useCan(Object.values(paths));
  return /* @__PURE__ */ a3(Card, { title: "Secret IDs", flush: true, children: can(paths.list, "list") ? /* @__PURE__ */ a3(Listing, { ...props, can }) : can.isKnown && /* @__PURE__ */ a3(Lacking, { action: "list the secret IDs", capability: "list", path: paths.list }) });
}
function Lacking({ action, capability, path }) {
  return /* @__PURE__ */ a3("p", { class: "secret-id-note muted", children: [
    "Your token cannot ",
    action,
    ". It needs ",
    capability,
    " on ",
    /* @__PURE__ */ a3("code", { children: path }),
    "."
  ] });
}
function Listing({ role, newest, onRevoked, can }) {
  const paths = pathsOf(role);
  const [limit, setLimit] = s2(LIST_STEP);
  const [filter, setFilter] = s2("");
  const [revoked, setRevoked] = s2([]);
  const loaded = useLoad((signal) => listAccessors(paths.list, limit, signal), [role, limit, newest]);
  const lookup = A2(() => sharedLookup((accessor) => readSecretId(paths.lookup, accessor)), [role]);
  const revoke = async (accessor) => {
    await api.write(paths.destroy, { secret_id_accessor: accessor });
    toast("Revoked the secret ID");
    setRevoked((last) => [...last, accessor]);
    onRevoked(accessor);
  };
  const mayLookUp = can(paths.lookup, "update");
  const mayRevoke = can(paths.destroy, "update");
  const detail = (title, show2, kind) => mayLookUp && { title, kind, cell: (accessor) => /* @__PURE__ */ a3(LookupCell, { lookup, of: accessor, show: show2 }) };
  const columns = [
    { title: "Accessor", cell: (accessor) => /* @__PURE__ */ a3(Accessor, { accessor, isNew: accessor === newest }) },
    detail("Created", (found) => /* @__PURE__ */ a3(Time, { at: found?.creation_time })),
    detail("Expires", expiryOf),
    detail("Logins left", (found) => found && (found.secret_id_num_uses || "Unlimited"), "optional"),
    detail("Metadata", metadataOf, "optional"),
    mayRevoke && {
      title: "Actions",
      kind: "actions",
      cell: (accessor) => /* @__PURE__ */ a3(RevokeButton, { path: paths.destroy, accessor, onConfirm: () => revoke(accessor) })
    }
  ];
  const table = (keys) => {
    const all = [...new Set(newest ? [newest, ...keys] : keys)].filter((it) => !revoked.includes(it));
    const rows = all.filter((it) => it.includes(filter.trim().toLowerCase()));
    if (all.length === 0) return /* @__PURE__ */ a3("p", { class: "secret-id-note muted", children: "This role has no secret IDs." });
    return /* @__PURE__ */ a3($, { children: [
      (all.length > PAGE_SIZE3 || filter) && /* @__PURE__ */ a3("div", { class: "secret-id-note list-bar", children: /* @__PURE__ */ a3(SearchField, { label: "Filter by accessor", value: filter, onChange: setFilter }) }),
      /* @__PURE__ */ a3(Table, { label: "Secret IDs", ...{ columns, rows }, rowKey: String, pageSize: PAGE_SIZE3 }, filter),
      rows.length === 0 && /* @__PURE__ */ a3("p", { class: "secret-id-note muted", children: "No accessor matches." }),
      keys.length >= limit && /* @__PURE__ */ a3("div", { class: "secret-id-note row", children: [
        /* @__PURE__ */ a3("span", { class: "muted", children: [
          "The table and its filter cover the first ",
          count(keys.length, "secret ID"),
          "."
        ] }),
        /* @__PURE__ */ a3(Button, { onClick: () => setLimit(keys.length + LIST_STEP), children: "Load more" })
      ] }),
      !mayLookUp && /* @__PURE__ */ a3(Lacking, { action: "see when they expire", capability: "update", path: paths.lookup }),
      !mayRevoke && /* @__PURE__ */ a3(Lacking, { action: "revoke them", capability: "update", path: paths.destroy })
    ] });
  };
  return /* @__PURE__ */ a3(Await, { loaded, children: table });
}
function expiryOf(found) {
  if (!found) return /* @__PURE__ */ a3(Badge, { children: "Expired" });
  return Date.parse(found.expiration_time) > 0 ? /* @__PURE__ */ a3(Time, { at: found.expiration_time }) : /* @__PURE__ */ a3(Badge, { children: "Never" });
}
function metadataOf(found) {
  return found && /* @__PURE__ */ a3(Entries, { entries: Object.entries(found.metadata ?? {}).map((pair) => pair.join("=")) });
}
function Accessor({ accessor, isNew }) {
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("span", { class: "secret-id-accessor mono", children: accessor }),
    " ",
    isNew && /* @__PURE__ */ a3(Badge, { tone: "info", children: "New" })
  ] });
}
function RevokeButton(props) {
  const { path, accessor, onConfirm } = props;
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      kind: "quiet",
      verb: "Revoke",
      label: `Revoke ${accessor}`,
      title: "Revoke this secret ID?",
      onConfirm,
      children: /* @__PURE__ */ a3("div", { class: "stack", children: [
        /* @__PURE__ */ a3("p", { children: [
          "The secret ID with the accessor ",
          /* @__PURE__ */ a3(Name, { children: accessor }),
          " can no longer log in. Tokens from its earlier logins stay valid. This cannot be undone."
        ] }),
        /* @__PURE__ */ a3(Command, { text: command("write", path, `secret_id_accessor=${accessor}`) })
      ] })
    }
  );
}

// web/tasks/logins.tsx
var SECRET_FILE = "secret-id.txt";
var POD_TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token";
function AppRoleLogin({ mount, name }) {
  const [idPath, secretPath] = [`${mount}role/${name}/role-id`, `${mount}role/${name}/secret-id`];
  const can = useCan([idPath, secretPath]);
  const mayRead = can(idPath, "read");
  const loaded = useLoad(
    async () => mayRead ? (await api.read(idPath)).role_id : "",
    [idPath, mayRead]
  );
  const [issued, setIssued] = useResult([secretPath]);
  const create2 = useAction(async () => setIssued((await api.write(secretPath)).data));
  const { secret_id: secret, secret_id_ttl: ttl, secret_id_num_uses: uses } = issued ?? {};
  const id = loaded.data;
  const button = can(secretPath, "update") && /* @__PURE__ */ a3(Button, { kind: secret ? void 0 : "primary", icon: "plus", busy: create2.isBusy, onClick: create2.run, children: "New secret ID" });
  const accessor = issued?.secret_id_accessor;
  const forget = (revoked) => {
    if (revoked === accessor) setIssued(void 0);
  };
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Card, { title: "Log in", actions: button, children: [
      /* @__PURE__ */ a3(ErrorNotice, { error: create2.error ?? loaded.error }),
      /* @__PURE__ */ a3(
        Facts,
        {
          facts: [
            !!id && ["Role ID", /* @__PURE__ */ a3(Copyable, { value: id, what: "role ID" }, "id")],
            !!secret && ["Secret ID", /* @__PURE__ */ a3(Masked, { value: secret, what: "secret ID" }, secret)],
            !!secret && [
              "Valid for",
              `${ttl ? duration(ttl) : "Unlimited time"}, ${uses ? count(uses, "login") : "unlimited logins"}`
            ]
          ]
        }
      ),
      secret ? /* @__PURE__ */ a3("div", { class: "row", children: [
        /* @__PURE__ */ a3(Button, { icon: "download", onClick: () => download(SECRET_FILE, secret), children: [
          "Download ",
          SECRET_FILE
        ] }),
        /* @__PURE__ */ a3("span", { class: "muted", children: "The secret ID is shown only once." })
      ] }) : /* @__PURE__ */ a3("p", { class: "muted", children: "The application also needs a secret ID, which is its password." }),
      /* @__PURE__ */ a3(Command, { text: command("write", `${mount}login`, `role_id=${id || "ROLE_ID"}`, `secret_id=@${SECRET_FILE}`) })
    ] }),
    /* @__PURE__ */ a3(SecretIds, { role: `${mount}role/${name}`, newest: accessor, onRevoked: forget })
  ] });
}
function KubernetesLogin({ mount, name }) {
  return /* @__PURE__ */ a3(Card, { title: "Log in", children: [
    /* @__PURE__ */ a3("p", { class: "muted", children: "A pod logs in with its service account token." }),
    /* @__PURE__ */ a3(Command, { text: command("write", `${mount}login`, `role=${name}`, `jwt=@${POD_TOKEN}`) })
  ] });
}

// web/tasks/ssh-certificate.ts
var Reader = class _Reader {
  constructor(rest) {
    this.rest = rest;
  }
  rest;
  take(length) {
    const taken = this.rest.subarray(0, length);
    this.rest = this.rest.subarray(length);
    return taken;
  }
  number(length) {
    return this.take(length).reduce((sum, byte) => sum * 256 + byte, 0);
  }
  text() {
    return new TextDecoder().decode(this.take(this.number(4)));
  }
  list(read2) {
    const entries = new _Reader(this.take(this.number(4)));
    const found = [];
    while (entries.rest.length > 0) found.push(read2(entries));
    return found;
  }
};
var text = (reader) => reader.text();
var option = (reader) => [reader.text(), ...reader.list(text)].join("=");
function parseSshCertificate(line) {
  const reader = new Reader(Uint8Array.from(atob(line.split(" ")[1] ?? ""), (character) => character.charCodeAt(0)));
  const type = reader.text();
  const keyFields = (type.includes("ed25519") ? 1 : type.includes("dss") ? 4 : 2) + Number(type.startsWith("sk-"));
  for (let field2 = 0; field2 <= keyFields; field2++) reader.text();
  reader.take(12);
  const [keyId, principals, , validBefore] = [reader.text(), reader.list(text), reader.number(8), reader.number(8)];
  return { keyId, principals, validBefore, criticalOptions: reader.list(option), extensions: reader.list(option) };
}

// web/tasks/ssh.tsx
async function readAuthority(mount) {
  try {
    return (await (await api.raw("GET", `${mount}public_key`)).text()).trim();
  } catch (error) {
    if (hasStatus(error, 400, 404)) return "";
    throw error;
  }
}
function SshView({ place }) {
  const role = useChoice(place, "roles", { "sign/{role}": ["write"] });
  const intro = "Your hosts trust one CA, which issues short-lived SSH certificates to users.";
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(RoleTask, { ...{ place, role, intro }, verb: "New signing role", Setup: NewRole, children: (button) => /* @__PURE__ */ a3("div", { class: "flow", children: [
      /* @__PURE__ */ a3(Sign, { mount: place.path, role, actions: button }),
      /* @__PURE__ */ a3(Trust, { mount: place.path })
    ] }) }),
    role.names && !role.isOffered && !role.isEmpty && /* @__PURE__ */ a3(Trust, { mount: place.path }, role.names)
  ] });
}
function Trust({ mount }) {
  const loaded = useLoad(() => readAuthority(mount), [mount]);
  return /* @__PURE__ */ a3(Card, { title: "Trust the CA on your hosts", children: /* @__PURE__ */ a3(Await, { loaded, children: (key) => key ? /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("p", { children: [
      "Save this key on each host as ",
      /* @__PURE__ */ a3("code", { children: "/etc/ssh/ca.pub" }),
      "."
    ] }),
    /* @__PURE__ */ a3(Copyable, { value: key, what: "CA public key" }),
    /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(DownloadButton, { file: "ca.pub", text: key, children: "Download ca.pub" }) }),
    /* @__PURE__ */ a3("p", { children: [
      "Add this line to ",
      /* @__PURE__ */ a3("code", { children: "sshd_config" }),
      ", and reload ",
      /* @__PURE__ */ a3("code", { children: "sshd" }),
      "."
    ] }),
    /* @__PURE__ */ a3(Copyable, { value: "TrustedUserCAKeys /etc/ssh/ca.pub", what: "line" })
  ] }) : /* @__PURE__ */ a3("p", { class: "muted", children: "The mount has no CA yet. A new signing role creates it." }) }) });
}
function Sign({ mount, role, actions }) {
  const { values, bind } = useValues({ key: "", users: [] });
  const [signed, setSigned] = useResult([role.name, values]);
  const rules2 = useLoad(
    async () => role.names?.includes(role.name) ? readRecord(`${mount}roles/${role.name}`, { isQuiet: true }) : null,
    [role.name]
  ).data;
  const usual = typeof rules2?.default_user === "string" && !rules2.default_user_template ? rules2.default_user : "";
  const path = `${mount}sign/${role.name || "ROLE"}`;
  const [type = ""] = values.key.trim().split(" ");
  const file = `id_${/rsa|ecdsa/.exec(type)?.[0] ?? "ed25519"}${type.startsWith("sk-") ? "_sk" : ""}`;
  const user = values.users.join();
  const sign = useAction(async () => {
    setSigned(void 0);
    if (values.key.includes("PRIVATE KEY"))
      throw new Error("This is a private key, and it was not sent. Paste the file that ends in .pub.");
    const answer = await api.write(path, {
      public_key: values.key.trim(),
      valid_principals: user || void 0
    });
    setSigned(answer);
  }, [role.name]);
  return /* @__PURE__ */ a3(Card, { title: "Sign a key", actions, children: [
    /* @__PURE__ */ a3(Form, { action: sign, submit: "Sign", children: [
      /* @__PURE__ */ a3("div", { class: "field-pair", children: [
        /* @__PURE__ */ a3(ChoiceField, { label: "Role", choice: role }),
        /* @__PURE__ */ a3(
          ListField,
          {
            label: "Principals",
            help: "Usernames on the host, separated by commas.",
            placeholder: usual || "The role's default user",
            ...bind("users")
          }
        )
      ] }),
      rules2?.key_type === "otp" && /* @__PURE__ */ a3(Notice, { children: "This role issues one-time passwords and cannot sign keys." }),
      /* @__PURE__ */ a3(
        TextField,
        {
          label: "Public key",
          remark: "",
          required: true,
          rows: 4,
          help: "The contents of a file such as ~/.ssh/id_ed25519.pub.",
          ...bind("key")
        }
      )
    ] }),
    signed ? /* @__PURE__ */ a3(Certificate, { signed, file }) : /* @__PURE__ */ a3(
      Command,
      {
        text: command(
          "write",
          "-field=signed_key",
          path,
          `public_key=@${file}.pub`,
          user && `valid_principals=${user}`
        )
      }
    )
  ] });
}
function Certificate({ signed: { data, warnings }, file }) {
  const { keyId, principals, validBefore, criticalOptions, extensions } = parseSshCertificate(data.signed_key);
  return /* @__PURE__ */ a3("section", { class: "stack", "aria-label": "Result", "aria-live": "polite", children: [
    /* @__PURE__ */ a3(Warnings, { warnings }),
    /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          ["Principals", principals.length > 0 ? /* @__PURE__ */ a3(Entries, { entries: principals }, "users") : "Any"],
          ["Valid until", /* @__PURE__ */ a3(Moment, { at: validBefore }, "end")],
          ["Key ID", /* @__PURE__ */ a3(Value, { children: keyId }, "id")],
          ["Extensions", /* @__PURE__ */ a3(Entries, { entries: extensions }, "extensions")],
          criticalOptions.length > 0 && ["Critical options", /* @__PURE__ */ a3(Value, { children: criticalOptions.join("\n") }, "options")]
        ]
      }
    ),
    /* @__PURE__ */ a3("p", { children: [
      "Save the certificate next to your key as ",
      /* @__PURE__ */ a3("code", { children: [
        file,
        "-cert.pub"
      ] }),
      ", then connect."
    ] }),
    /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(DownloadButton, { file: `${file}-cert.pub`, text: data.signed_key, children: "Download certificate" }) }),
    /* @__PURE__ */ a3(Command, { text: `ssh -i ~/.ssh/${file} -l ${quote(principals[0] ?? "USER")} HOST` })
  ] });
}
function NewRole({ mount, actions, onDone }) {
  const { values, bind } = useValues({ users: [], name: "", ttl: "30m" });
  const authority = useLoad(() => readAuthority(mount), [mount]);
  const { users } = values;
  const name = values.name || users[0] || "NAME";
  const [ca, path] = [`${mount}config/ca`, `${mount}roles/${name}`];
  const rules2 = { key_type: "ca", allow_user_certificates: true, allowed_users: users.join(), default_user: users[0] };
  const steps = [
    authority.data === "" && {
      title: "Generate the CA key (Ed25519)",
      paths: [ca],
      run: () => api.write(ca, { key_type: "ed25519" })
    },
    {
      title: `Create the role ${name}, whose certificates allow a terminal, but no forwarding`,
      paths: [path],
      creates: { what: "role", list: `${mount}roles`, name },
      run: () => api.write(path, { ...rules2, default_extensions: { "permit-pty": "" }, ttl: values.ttl, max_ttl: values.ttl })
    }
  ];
  const check4 = () => {
    if (!/^([1-9]\d*[smhd])+$/.test(values.ttl)) throw new Error("Enter a TTL such as 30m or 8h.");
    if (users.length === 0 || users.includes("*")) throw new Error("Enter one or more usernames, without a wildcard.");
    checkedName("role name", name);
  };
  return /* @__PURE__ */ a3(Await, { loaded: authority, children: () => /* @__PURE__ */ a3(Flow, { ...{ steps, check: check4, actions }, submit: "Create role", onDone: () => onDone(name), children: [
    /* @__PURE__ */ a3(
      ListField,
      {
        label: "Allowed users",
        split: wordsOf,
        required: true,
        placeholder: "e.g. deploy, ubuntu",
        help: "The usernames that certificates can be issued for. The first one is the default.",
        ...bind("users")
      }
    ),
    /* @__PURE__ */ a3("div", { class: "field-pair", children: [
      /* @__PURE__ */ a3(TextField, { label: "Role name", placeholder: users[0], ...bind("name") }),
      /* @__PURE__ */ a3(TextField, { label: "Certificate TTL", ...bind("ttl") })
    ] })
  ] }) });
}

// web/tasks/transit.tsx
var TYPES2 = [
  ["aes256-gcm96", "Encrypt (AES-256-GCM)"],
  ["ecdsa-p256", "Sign (ECDSA P-256)"],
  ["ed25519", "Sign (Ed25519)"],
  ["rsa-3072", "Encrypt and sign (RSA 3072)"]
];
var OPERATIONS2 = {
  encrypt: ["supports_encryption", "Encrypt", "plaintext"],
  decrypt: ["supports_decryption", "Decrypt", "ciphertext"],
  sign: ["supports_signing", "Sign", "input"],
  verify: ["supports_signing", "Verify", "input"]
};
var ALL2 = Object.keys(OPERATIONS2);
var USES2 = Object.fromEntries(
  [...ALL2.map((it) => `${it}/{name}`), "keys/{name}/rotate"].map((it) => [it, ["write"]])
);
var base64 = (text2) => valueOfDraft("data", {}, text2);
function TransitView({ place }) {
  const list2 = `${place.path}keys`;
  const choice = useChoice(place, "keys", USES2);
  const path = `${list2}/${choice.name}`;
  const isKnown = choice.names?.includes(choice.name);
  const loaded = useLoad(async () => isKnown ? api.read(path) : void 0, [path, isKnown]);
  const can = useCan([`${list2}/-`, `${path}/rotate`]);
  const [isCreating, setCreating] = s2(false);
  const create2 = can(`${list2}/-`, "update") && /* @__PURE__ */ a3(Button, { kind: choice.name ? void 0 : "primary", icon: "plus", onClick: () => setCreating(true), children: "New key" });
  const rotate = async () => {
    await api.write(`${path}/rotate`);
    toast(`Rotated ${choice.name}`);
    loaded.reload();
  };
  const key = loaded.data;
  const created = (name) => {
    choice.choose(name);
    choice.reload();
  };
  return /* @__PURE__ */ a3($, { children: [
    !choice.isOffered ? /* @__PURE__ */ a3(NoChoice, { choice, what: "keys", actions: create2, children: "A key encrypts or signs your data and never leaves the server." }) : /* @__PURE__ */ a3("div", { class: "flow", children: [
      /* @__PURE__ */ a3(Use, { mount: place.path, name: choice.name, facts: key, field: /* @__PURE__ */ a3(ChoiceField, { label: "Key", choice }) }),
      isKnown && (key || create2 || can(`${path}/rotate`, "update")) && /* @__PURE__ */ a3(Card, { title: "Selected key", actions: create2, children: [
        key && /* @__PURE__ */ a3(
          Facts,
          {
            facts: [
              ["Type", key.type],
              ["Version", key.latest_version]
            ]
          }
        ),
        /* @__PURE__ */ a3("div", { class: "row", children: [
          can(`${path}/rotate`, "update") && /* @__PURE__ */ a3(ConfirmButton, { harmless: true, verb: "Rotate", title: `Rotate ${choice.name}?`, onConfirm: rotate, children: "This creates a new key version for encrypting and signing. Older versions can still decrypt and verify." }),
          key && /* @__PURE__ */ a3(Button, { href: pageLink(path), children: "Details" })
        ] })
      ] })
    ] }),
    isCreating && /* @__PURE__ */ a3(NewKey, { list: list2, onCreated: created, onClose: () => setCreating(false) })
  ] });
}
function NewKey({ list: list2, onCreated, onClose }) {
  const {
    values: { name, type },
    bind
  } = useValues({ name: "", type: TYPES2[0][0] });
  const create2 = async () => {
    await checkUnused("key", list2, checkedName("name", name));
    await api.write(`${list2}/${name}`, { type });
    toast(`Created the key ${name}`);
    onCreated(name);
  };
  return /* @__PURE__ */ a3(ConfirmDialog, { harmless: true, title: "New key", verb: "Create", onConfirm: create2, onClose, children: /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3(TextField, { label: "Name", required: true, ...bind("name") }),
    /* @__PURE__ */ a3(SelectField, { label: "Purpose", options: TYPES2, ...bind("type") })
  ] }) });
}
function Use({ mount, name, facts, field: field2 }) {
  const { values, bind } = useValues({
    operation: "encrypt",
    text: "",
    ciphertext: "",
    signature: "",
    context: ""
  });
  const can = useCan(ALL2.map((it) => `${mount}${it}/${name}`));
  const supported = ALL2.filter((it) => facts?.[OPERATIONS2[it][0]] ?? true);
  const allowed2 = supported.filter((it) => can(`${mount}${it}/${name}`, "update"));
  const offered = allowed2.length > 0 ? allowed2 : supported;
  const hasContext = facts?.derived ?? true;
  const operation = offered.includes(values.operation) ? values.operation : offered[0] ?? "encrypt";
  const [, verb, parameter] = OPERATIONS2[operation];
  const path = `${mount}${operation}/${name || "KEY"}`;
  const body = {
    [parameter]: operation === "decrypt" ? values.ciphertext.trim() : base64(values.text),
    signature: operation === "verify" ? values.signature.trim() : void 0,
    context: hasContext && values.context ? base64(values.context) : void 0
  };
  const [result, setResult] = useResult([path, body]);
  const run = useAction(async () => {
    setResult(void 0);
    setResult(await api.write(path, body));
  }, [path, body]);
  const files = Object.keys(body).filter((it) => body[it] !== void 0).map((it) => `${it}=@${it}.${/^(ciphertext|signature)$/.test(it) ? "txt" : "base64"}`);
  return /* @__PURE__ */ a3(Card, { children: [
    /* @__PURE__ */ a3(Form, { action: run, submit: verb, children: [
      /* @__PURE__ */ a3("div", { class: "field-pair", children: [
        field2,
        /* @__PURE__ */ a3(
          SelectField,
          {
            label: "Operation",
            ...bind("operation"),
            value: operation,
            options: offered.map((it) => [it, OPERATIONS2[it][1]])
          }
        )
      ] }),
      operation === "decrypt" ? /* @__PURE__ */ a3(TextField, { label: "Ciphertext", required: true, rows: 4, ...bind("ciphertext") }) : /* @__PURE__ */ a3(TextField, { label: "Text", required: true, rows: 4, ...bind("text") }),
      operation === "verify" && /* @__PURE__ */ a3(TextField, { label: "Signature", required: true, ...bind("signature") }),
      hasContext && /* @__PURE__ */ a3(
        TextField,
        {
          label: "Context",
          required: facts?.derived,
          help: "Required if the key uses key derivation.",
          ...bind("context")
        }
      )
    ] }),
    /* @__PURE__ */ a3(Warnings, { warnings: result?.warnings }),
    result && /* @__PURE__ */ a3(Shown2, { ...result.data }),
    /* @__PURE__ */ a3(Command, { text: command("write", path, ...files) })
  ] });
}
function Shown2({ ciphertext, plaintext, signature, valid }) {
  const text2 = plaintext === void 0 ? void 0 : decodedText(plaintext);
  return /* @__PURE__ */ a3("section", { "aria-label": "Result", "aria-live": "polite", children: [
    valid !== void 0 && /* @__PURE__ */ a3(Notice, { tone: valid ? "good" : "bad", children: valid ? "The signature is valid." : "The signature does not match this text and key." }),
    /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          !!ciphertext && ["Ciphertext", /* @__PURE__ */ a3(Copyable, { value: ciphertext, what: "ciphertext" }, "ciphertext")],
          !!signature && ["Signature", /* @__PURE__ */ a3(Copyable, { value: signature, what: "signature" }, "signature")],
          plaintext !== void 0 && [
            text2 === void 0 ? "Binary data (base64)" : "Text",
            /* @__PURE__ */ a3(Masked, { value: text2 ?? plaintext, what: "text" }, "text")
          ]
        ]
      }
    )
  ] });
}

// web/tasks/index.ts
var TASKS = /* @__PURE__ */ new Map([
  [
    "pki",
    {
      own: [CERTIFICATE_PAGES, ISSUER_PAGES],
      daily: ["certs", "issuers", "roles"],
      pages: /* @__PURE__ */ new Map([
        ["setup", SetupPage],
        ["issue", IssuePage]
      ])
    }
  ],
  ["transit", { home: { label: "Encrypt and sign", View: TransitView } }],
  ["database", { home: { label: "Credentials", View: DatabaseView } }],
  ["ssh", { home: { label: "Sign keys", View: SshView } }],
  ["auth/approle", { RoleCard: AppRoleLogin }],
  ["auth/kubernetes", { RoleCard: KubernetesLogin }]
]);

// web/engines/tune.tsx
var field = (name, schema) => ({ name, schema, isRequired: false });
var time = (name, description) => field(name, { format: "duration", description });
var names = (name, description) => field(name, { type: "array", description });
var FIELDS = [
  field("description", { type: "string" }),
  time("default_lease_ttl", "Use 0 for the server's default."),
  time("max_lease_ttl", "Use 0 for the server's maximum."),
  names("audit_non_hmac_request_keys", "Request fields that the audit log records in plaintext."),
  names("audit_non_hmac_response_keys", "Response fields that the audit log records in plaintext."),
  names("passthrough_request_headers", "Request headers that the mount receives."),
  names("allowed_response_headers", "Response headers that the mount may set.")
];
var LOGIN_FIELDS = [
  field("listing_visibility", {
    type: "boolean",
    title: "Show on the login page",
    description: "Its path and description become visible without authentication."
  }),
  field("token_type", { type: "string", enum: ["default-service", "default-batch", "service", "batch"] })
];
var LOCKOUT_FIELDS = [
  field("user_lockout_threshold", {
    type: "integer",
    description: "Number of failed logins before a user is locked out."
  }),
  time("user_lockout_duration", "How long a user stays locked out."),
  time("user_lockout_counter_reset_duration", "How long until the failed login counter resets."),
  field("user_lockout_disable", { type: "boolean", description: "Disables user lockout." })
];
function fieldsOf({ kind, mount }) {
  if (kind.member !== "auth" || isBuiltIn(mount)) return FIELDS;
  return [...FIELDS, ...LOGIN_FIELDS, .../^(approle|ldap|userpass)$/.test(mount.type) ? LOCKOUT_FIELDS : []];
}
function storedOf({ config = {}, description }) {
  return {
    ...Object.fromEntries([...FIELDS, ...LOCKOUT_FIELDS].map(({ name }) => [name, null])),
    ...config,
    ...isObject(config.user_lockout_config) ? config.user_lockout_config : {},
    description,
    listing_visibility: config.listing_visibility === "unauth"
  };
}
function bodyOf2(flags) {
  const entries = Object.entries(flags);
  const lockout = entries.filter(([name]) => name.startsWith("user_lockout_"));
  const body = Object.fromEntries(entries.filter((it) => !lockout.includes(it)));
  const config = Object.fromEntries(lockout.map(([name, value]) => [name.slice("user_".length), value]));
  return lockout.length > 0 ? { ...body, user_lockout_config: config } : body;
}
function useRights({ kind, mount }) {
  const entry = entryPath(kind, mount);
  const other = `sys/mounts/${kind.prefix}${mount.name}tune`;
  const can = useCan([entry, `${entry}/tune`, other]);
  const target = can(`${entry}/tune`, "update", ...kind.needs) ? `${entry}/tune` : can(other, "update") && other;
  return { target: isTunable(mount) && target, mayDisable: !isBuiltIn(mount) && can(entry, "delete", ...kind.needs) };
}
function TuneButton({ quiet, ...props }) {
  const { target, mayDisable } = useRights(props);
  if (!target && !mayDisable) return null;
  const { kind, mount } = props;
  const href = pageLink(kind.prefix + mount.name, { tune: 1 });
  return /* @__PURE__ */ a3(Button, { kind: quiet ? "quiet" : void 0, icon: "edit", label: `Tune ${mount.name}`, href, children: "Tune" });
}
function TunePage({ trail, ...props }) {
  const { kind, mount } = props;
  const { target, mayDisable } = useRights(props);
  const [isDisabling, setDisabling] = s2(false);
  const [saved2, setSaved] = s2({});
  const fields = useFields(fieldsOf(props), { ...storedOf(mount), ...saved2 });
  const finish = useFinish(fields.typed);
  useUnsaved(fields.isChanged);
  const flags = { ...fields.changes };
  if ("listing_visibility" in flags) flags.listing_visibility = flags.listing_visibility ? "unauth" : "hidden";
  const save3 = useAction(async () => {
    fields.check();
    await api.write(target || "", bodyOf2(flags));
    if (!finish("Saved", link(kind.section))) setSaved({ ...saved2, ...fields.changes });
  });
  const words = Object.entries(flags).map(([name, it]) => {
    const value = `${[it].flat().map(toText)}`;
    return `-${name.replaceAll("_", "-")}=${name.endsWith("lease_ttl") && /^0+[smhd]?$/.test(value) ? "system" : value}`;
  });
  const intro = /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Badge, { children: typeText(mount) }),
    " Accessor ",
    /* @__PURE__ */ a3("code", { children: mount.accessor })
  ] });
  const disable = mayDisable && /* @__PURE__ */ a3(Button, { risky: true, icon: "trash", onClick: () => setDisabling(true), children: "Disable" });
  const cancel = /* @__PURE__ */ a3(Button, { href: link(kind.section), children: "Cancel" });
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Tune",
      ...{ trail, intro },
      actions: disable,
      command: command(`${kind.program} tune`, ...words, mount.name),
      children: [
        /* @__PURE__ */ a3("div", { class: "generated", children: /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action: save3, submit: "Save", disabled: !target || !fields.isChanged, actions: cancel, children: fields.view }) }) }),
        isDisabling && /* @__PURE__ */ a3(DisableDialog, { ...props, onClose: () => setDisabling(false) })
      ]
    }
  );
}
function DisableDialog({ kind, mount, onClose }) {
  const disable = async () => {
    await api.remove(entryPath(kind, mount));
    toast(`Disabled ${mount.name}`);
    go(link(kind.section));
  };
  return /* @__PURE__ */ a3(
    ConfirmDialog,
    {
      verb: "Disable",
      title: `Disable ${mount.name}?`,
      name: mount.name,
      onConfirm: disable,
      onClose,
      children: [
        /* @__PURE__ */ a3(LockoutWarning, { path: kind.prefix + mount.name }),
        kind.loss,
        " This cannot be undone."
      ]
    }
  );
}

// web/engines/list.tsx
var SHORT_LIST = 10;
function MountList({ kind }) {
  const loaded = useLoad(() => loadMounts(kind), []);
  const anyMount = `${kind.table}/-`;
  const can = useCan([anyMount]);
  const enable = can(anyMount, "update", ...kind.needs) && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: link(kind.section, { new: 1 }), children: [
    "Enable ",
    kind.noun
  ] });
  return /* @__PURE__ */ a3(Page, { title: kind.title, actions: enable, command: command(`${kind.program} list`), children: /* @__PURE__ */ a3(Await, { loaded, children: (mounts) => mounts.length > 0 ? /* @__PURE__ */ a3(Mounts, { kind, mounts }) : /* @__PURE__ */ a3(Empty, { icon: "lock", title: `No ${kind.title.toLowerCase()} to show`, children: "Your policies do not grant access to any. Ask an administrator." }) }) });
}
function Mounts({ kind, mounts }) {
  const filter = useRoute().query.get("q") ?? "";
  const rows = mounts.filter(
    (it) => `${it.name} ${it.type} ${it.description}`.toLowerCase().includes(filter.toLowerCase())
  );
  const name = (mount) => /* @__PURE__ */ a3("a", { href: holdsSecrets(mount) ? link(`secrets/${mount.name}`) : pageLink(kind.prefix + mount.name), children: /* @__PURE__ */ a3(Name, { children: mount.name }) });
  const visibility = ({ config }) => config?.listing_visibility === "unauth" ? /* @__PURE__ */ a3(Badge, { tone: "good", children: "Shown" }) : /* @__PURE__ */ a3("span", { class: "muted", children: "Hidden" });
  const search = (q) => go(link(kind.section, { q }), { replace: true });
  return /* @__PURE__ */ a3($, { children: [
    (mounts.length > SHORT_LIST || filter) && /* @__PURE__ */ a3(SearchField, { label: "Filter", value: filter, onChange: search }),
    /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(
      Table,
      {
        label: kind.title,
        rows,
        rowKey: (it) => it.name,
        columns: [
          { title: "Path", cell: name },
          { title: "Type", cell: (it) => /* @__PURE__ */ a3(Badge, { children: typeText(it) }) },
          { title: "Description", kind: "optional", cell: (it) => /* @__PURE__ */ a3(Prose, { children: it.description }) },
          kind.member === "auth" && { title: "Login page", kind: "optional", cell: visibility },
          { title: "Actions", kind: "actions", cell: (it) => /* @__PURE__ */ a3(TuneButton, { kind, mount: it, quiet: true }) }
        ]
      }
    ) })
  ] });
}

// web/engines/index.tsx
var EnginesPage = () => /* @__PURE__ */ a3(Section3, { kind: ENGINES });
var AuthPage = () => /* @__PURE__ */ a3(Section3, { kind: AUTH_METHODS });
function Section3({ kind }) {
  const { path, query, namespace: namespace2 } = useRoute();
  if (path) return /* @__PURE__ */ a3(MountPage2, { kind, path }, `${namespace2} ${path.split("/")[0]}`);
  return query.has("new") ? /* @__PURE__ */ a3(EnablePage, { kind }, namespace2) : /* @__PURE__ */ a3(MountList, { kind }, namespace2);
}
function MountPage2({ kind, path }) {
  const { query } = useRoute();
  const loaded = useLoad(() => loadMounts(kind), []);
  const mount = loaded.data?.find((it) => `${path}/`.startsWith(it.name));
  const top = { label: kind.title, href: link(kind.section) };
  if (!mount) {
    return /* @__PURE__ */ a3(Page, { title: path, trail: [top], command: command(`${kind.program} list`), children: /* @__PURE__ */ a3(Await, { loaded, children: () => /* @__PURE__ */ a3(Empty, { icon: "search", title: `No ${kind.noun} at this path`, children: [
      "It does not exist, or your policies do not grant access to it. Choose one from",
      " ",
      /* @__PURE__ */ a3("a", { href: top.href, children: "the list" }),
      "."
    ] }) }) });
  }
  const href = holdsSecrets(mount) ? link(`secrets/${mount.name}`) : pageLink(kind.prefix + mount.name);
  const trail = [top, { label: mount.name.slice(0, -1), href }];
  if (query.has("tune") || holdsSecrets(mount)) return /* @__PURE__ */ a3(TunePage, { ...{ kind, mount, trail } }, mount.name);
  const rest = path.slice(mount.name.length).replace(/\/$/, "");
  return /* @__PURE__ */ a3(Generated, { ...{ kind, mount, trail, rest } }, mount.name);
}
function Generated(props) {
  const { kind, mount, trail, rest } = props;
  const loaded = useLoad(() => loadPlace(kind.prefix + mount.name, mount.type, trail), []);
  const place = loaded.data;
  if (!place) {
    return /* @__PURE__ */ a3(Page, { title: mount.name.slice(0, -1), trail: trail.slice(0, -1), children: /* @__PURE__ */ a3(Await, { loaded, children: () => null }) });
  }
  const intro = /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Badge, { children: typeText(mount) }),
    " ",
    /* @__PURE__ */ a3(Prose, { children: mount.description || place.model.summary })
  ] });
  const tasks = TASKS.get(kind.prefix + mount.type) ?? {};
  return /* @__PURE__ */ a3(MountPages, { ...{ place, rest, intro, tasks }, actions: /* @__PURE__ */ a3(TuneButton, { kind, mount }) });
}

// web/mfa/dialogs.tsx
function refuseTaken(name, taken) {
  if (taken.includes(name)) throw new Error(`The name "${visible(name)}" is in use. Choose another one.`);
}
function NewMethod({ taken, onClose }) {
  const [name, setName] = s2("");
  const [issuer, setIssuer] = s2("Strongroom");
  const [isOpenToAll, setOpenToAll] = s2(false);
  const action = useAction(async () => {
    refuseTaken(name.trim(), taken);
    await api.write(METHODS, {
      method_name: name.trim(),
      issuer,
      enable_self_enrollment: isOpenToAll
    });
    onClose();
  });
  return /* @__PURE__ */ a3(Dialog, { title: "New method", onClose, children: /* @__PURE__ */ a3(Form, { action, submit: "Create", children: [
    /* @__PURE__ */ a3(TextField, { label: "Name", required: true, value: name, onChange: setName }),
    /* @__PURE__ */ a3(
      TextField,
      {
        label: "Issuer",
        help: "The name shown in authenticator apps.",
        required: true,
        value: issuer,
        onChange: setIssuer
      }
    ),
    /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Allow self-enrollment",
        help: "Users set up their authenticator at their next login. Until then, anyone with a user's password can enroll in their place.",
        value: isOpenToAll,
        onChange: setOpenToAll
      }
    )
  ] }) });
}
function NewEnforcement({ taken, methods, paths, onClose }) {
  const [name, setName] = s2("");
  const [method, setMethod] = s2(methods[0]?.id ?? "");
  const [accessors, setAccessors] = s2([]);
  const action = useAction(async () => {
    refuseTaken(name.trim(), taken);
    if (accessors.length === 0) throw new Error("Choose at least one auth method.");
    await api.write(`${ENFORCEMENTS}/${name.trim()}`, {
      mfa_method_ids: [method],
      auth_method_accessors: accessors
    });
    onClose();
  });
  const options = methods.map((it) => [it.id, visible(titleOf(it))]);
  return /* @__PURE__ */ a3(Dialog, { title: "New enforcement", onClose, children: /* @__PURE__ */ a3(Form, { action, submit: "Create", children: [
    /* @__PURE__ */ a3(TextField, { label: "Name", required: true, value: name, onChange: setName }),
    /* @__PURE__ */ a3(SelectField, { label: "Method", options, value: method, onChange: setMethod }),
    /* @__PURE__ */ a3("fieldset", { class: "stack", children: [
      /* @__PURE__ */ a3("legend", { children: "Auth methods that require MFA" }),
      [...paths].map(([accessor, path]) => /* @__PURE__ */ a3(
        CheckField,
        {
          label: visible(path),
          value: accessors.includes(accessor),
          onChange: (isOn) => setAccessors([...accessors.filter((it) => it !== accessor), ...isOn ? [accessor] : []])
        },
        accessor
      ))
    ] }),
    !methods.find(({ id }) => id === method)?.enable_self_enrollment && /* @__PURE__ */ a3(Notice, { tone: "warning", children: "Users without a key, including you, will be unable to log in with these auth methods. Create their keys first." })
  ] }) });
}
async function createKey(method_id, entity_id) {
  const path = `${METHODS}/${entity_id ? "admin-generate" : "generate"}`;
  const { data } = await api.write(path, { method_id, entity_id }, { isQuiet: true });
  if (!data?.url) throw new Error("A key for this method already exists. An administrator must delete it first.");
  return data;
}
function UserKey({ method, deletes, onClose }) {
  const [entity, setEntity] = s2("");
  const [key, setKey] = useResult([]);
  const action = useAction(async () => {
    const found = await resolveIdentity("entity", entity);
    const owner = displayName(found);
    if (!deletes) return setKey({ ...await createKey(method.id, found.id), owner });
    await api.write(`${METHODS}/admin-destroy`, { method_id: method.id, entity_id: found.id });
    toast(`${visible(owner)} no longer has a key for this method.`);
    onClose();
  });
  return /* @__PURE__ */ a3(Dialog, { title: `${deletes ? "Delete" : "Create"} a key for ${titleOf(method)}`, onClose, children: key ? /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("p", { children: [
      "This key belongs to ",
      /* @__PURE__ */ a3(Name, { children: key.owner }),
      "."
    ] }),
    /* @__PURE__ */ a3(KeyCard, { value: key })
  ] }) : /* @__PURE__ */ a3(Form, { action, submit: deletes ? "Delete key" : "Create key", danger: deletes, children: [
    /* @__PURE__ */ a3(IdentityField, { kind: "entity", label: "Entity", value: entity, onChange: setEntity }),
    deletes && /* @__PURE__ */ a3("p", { children: [
      "The user's current codes will stop working.",
      " ",
      method.enable_self_enrollment ? "Whoever logs in next as this user can enroll a new key." : "Logins that require this method fail until the user has a new key."
    ] })
  ] }) });
}

// web/mfa/index.tsx
var NAMES_SHOWN_MAX = 5;
function MfaPage() {
  const [view, id] = useRoute().path.split("/");
  return view === "enrol" && id ? /* @__PURE__ */ a3(OwnKey, { method: id }, id) : /* @__PURE__ */ a3(Overview5, {});
}
function OwnKey({ method }) {
  const [key, setKey] = useResult([]);
  const action = useAction(async () => setKey(await createKey(method)));
  return /* @__PURE__ */ a3(Page, { title: "Set up MFA", command: command("write", `${METHODS}/generate`, `method_id=${method}`), children: /* @__PURE__ */ a3(Card, { children: key ? /* @__PURE__ */ a3(KeyCard, { value: key }) : /* @__PURE__ */ a3(Form, { action, submit: "Create my key", children: /* @__PURE__ */ a3("p", { children: "Have your authenticator app ready. The key is shown only once." }) }) }) });
}
function Overview5() {
  const loaded = useLoad(
    () => Promise.all([listAll(METHODS), listAll(ENFORCEMENTS), authMethods()]),
    []
  );
  const intro = "Multi-factor authentication: require a one-time code (TOTP) at login.";
  return /* @__PURE__ */ a3(Page, { title: "MFA", intro, command: command("list", ENFORCEMENTS), children: /* @__PURE__ */ a3(Await, { loaded, children: ([methods, enforcements, paths]) => {
    const rules2 = { methods: methods ?? [], enforcements: enforcements ?? [], paths, reload: loaded.reload };
    return /* @__PURE__ */ a3($, { children: [
      methods ? /* @__PURE__ */ a3(Methods, { ...rules2 }) : /* @__PURE__ */ a3(Notice, { children: "Your token cannot list MFA methods." }),
      enforcements ? /* @__PURE__ */ a3(Enforcements, { ...rules2 }) : /* @__PURE__ */ a3(Notice, { children: "Your token cannot list login enforcements." })
    ] });
  } }) });
}
function Delete2(props) {
  const { path, name, what, reload, children } = props;
  if (!useCan([path])(path, "delete")) return null;
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      verb: "Delete",
      name,
      kind: "quiet",
      label: `Delete the ${what} ${visible(name)}`,
      title: `Delete the ${what} ${name}?`,
      onConfirm: () => api.remove(path).then(reload),
      children
    }
  );
}
function Methods({ methods, reload }) {
  const [generate, destroy] = [`${METHODS}/admin-generate`, `${METHODS}/admin-destroy`];
  const can = useCan([METHODS, generate, destroy]);
  const [dialog, setDialog] = s2();
  const close2 = () => {
    setDialog(void 0);
    reload();
  };
  const actions = (method) => /* @__PURE__ */ a3("div", { class: "row", children: [
    can(generate, "update") && /* @__PURE__ */ a3(Button, { onClick: () => setDialog(/* @__PURE__ */ a3(UserKey, { method, deletes: false, onClose: close2 })), children: "Create a key" }),
    can(destroy, "update") && /* @__PURE__ */ a3(Button, { onClick: () => setDialog(/* @__PURE__ */ a3(UserKey, { method, deletes: true, onClose: close2 })), children: "Delete a key" }),
    /* @__PURE__ */ a3(Delete2, { path: `${METHODS}/${method.id}`, name: titleOf(method), what: "method", reload, children: "Every user's key for this method will stop working." })
  ] });
  const enrolment = ({ id, enable_self_enrollment }) => enable_self_enrollment ? "Self-enrollment at login" : /* @__PURE__ */ a3("a", { href: link(`mfa/enrol/${id}`), children: "By an administrator, or with this link" });
  const columns = [
    { title: "Name", cell: (method) => /* @__PURE__ */ a3(Name, { children: titleOf(method) }) },
    { title: "Enrollment", kind: "optional", cell: enrolment },
    { title: "Actions", kind: "actions", cell: actions }
  ];
  const create2 = () => setDialog(/* @__PURE__ */ a3(NewMethod, { taken: methods.map(({ name }) => name), onClose: close2 }));
  return /* @__PURE__ */ a3(
    Card,
    {
      title: "Methods",
      flush: true,
      actions: can(METHODS, "update") && /* @__PURE__ */ a3(Button, { icon: "plus", onClick: create2, children: "New method" }),
      children: [
        methods.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Methods", columns, rows: methods, rowKey: ({ id }) => id }) : /* @__PURE__ */ a3(Empty, { icon: "lock", title: "No methods yet", children: "Create a TOTP method, then a login enforcement that requires it." }),
        dialog
      ]
    }
  );
}
function namesOf(ids, names2, noun) {
  const known = ids.flatMap((id) => names2.get(id) ?? []).slice(0, NAMES_SHOWN_MAX);
  const others = ids.length - known.length;
  return [
    ...known.map((name) => `${noun} ${name}`),
    ...others ? [count(others, known.length ? `more ${noun}` : noun)] : []
  ];
}
function targetsOf(rule, paths, groups, entities) {
  return [
    ...rule.auth_method_accessors.map((accessor) => paths.get(accessor) ?? accessor),
    ...rule.auth_method_types.map((type) => `all ${type} auth methods`),
    ...namesOf(rule.identity_group_ids, groups, "group"),
    ...namesOf(rule.identity_entity_ids, entities, "user")
  ].join(", ");
}
function Enforcements({ methods, enforcements, paths, reload }) {
  const [isCreating, setCreating] = s2(false);
  const close2 = () => {
    setCreating(false);
    reload();
  };
  const groups = useNames(
    "group",
    enforcements.flatMap((rule) => rule.identity_group_ids)
  );
  const entities = useNames(
    "entity",
    enforcements.flatMap((rule) => rule.identity_entity_ids)
  );
  const titles = new Map(methods.map((method) => [method.id, titleOf(method)]));
  const remove2 = ({ name }) => /* @__PURE__ */ a3(Delete2, { path: `${ENFORCEMENTS}/${name}`, name, what: "enforcement", reload, children: "These logins will no longer require MFA, unless another enforcement applies." });
  const columns = [
    { title: "Name", cell: ({ name }) => /* @__PURE__ */ a3(Name, { children: name }) },
    { title: "Applies to", cell: (rule) => /* @__PURE__ */ a3(Name, { children: targetsOf(rule, paths, groups, entities) }) },
    {
      title: "Methods",
      kind: "optional",
      cell: (rule) => /* @__PURE__ */ a3(Name, { children: rule.mfa_method_ids.map((id) => titles.get(id) ?? id).join(" or ") })
    },
    { title: "Actions", kind: "actions", cell: remove2 }
  ];
  const create2 = /* @__PURE__ */ a3(Button, { icon: "plus", disabled: methods.length === 0, onClick: () => setCreating(true), children: "New enforcement" });
  return /* @__PURE__ */ a3(Card, { title: "Enforcements", flush: true, actions: create2, children: [
    enforcements.length > 0 ? /* @__PURE__ */ a3(Table, { label: "Enforcements", columns, rows: enforcements, rowKey: ({ name }) => name }) : /* @__PURE__ */ a3(Empty, { icon: "login", title: "No enforcements in this namespace" }),
    isCreating && /* @__PURE__ */ a3(NewEnforcement, { taken: enforcements.map(({ name }) => name), methods, paths, onClose: close2 })
  ] });
}

// web/operate/audit.tsx
var TYPES3 = {
  file: ["file_path", "File", "audit.log", ""],
  socket: ["address", "TCP address", "", "logs.example.com:9090"],
  syslog: ["socket_path", "Socket", "/dev/log", ""],
  http: ["uri", "URL", "", "https://logs.example.com/in"]
};
async function loadDevices() {
  const table = await api.read("sys/audit");
  return Object.entries(table).map(([path, device]) => ({ ...device, name: path.replace(/\/$/, "") }));
}
function AuditPage() {
  const loaded = useLoad(loadDevices, []);
  const can = useCan(["sys/audit/-"]);
  const [isAdding, setAdding] = s2(false);
  const add2 = can("sys/audit/-", "update", "sudo") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", onClick: () => setAdding(true), children: "Enable device" });
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Audit devices",
      intro: "Once auditing is enabled, the server handles a request only after at least one device has logged it.",
      actions: add2,
      command: command("audit list", "-detailed"),
      children: [
        /* @__PURE__ */ a3(Await, { loaded, children: (devices) => devices.length > 0 ? /* @__PURE__ */ a3(Devices, { devices, mayDisable: can("sys/audit/-", "delete", "sudo"), onChange: loaded.reload }) : /* @__PURE__ */ a3(Empty, { icon: "alert", title: "Audit logging is off", children: "Enable a device to record who accesses each secret." }) }),
        isAdding && /* @__PURE__ */ a3(NewDevice, { onEnabled: loaded.reload, onClose: () => setAdding(false) })
      ]
    }
  );
}
function Devices({
  devices,
  mayDisable,
  onChange
}) {
  const disable = ({ name }) => {
    const remove2 = async () => {
      await api.remove(`sys/audit/${name}`);
      toast(`Disabled the audit device ${name}`);
      onChange();
    };
    return /* @__PURE__ */ a3(
      ConfirmButton,
      {
        kind: "quiet",
        verb: "Disable",
        label: `Disable ${name}`,
        name,
        title: `Disable the audit device ${name}?`,
        onConfirm: remove2,
        children: [
          devices.length === 1 && "This is the last device, so requests will no longer be logged. ",
          "You will no longer be able to compare values with the hashes in its log."
        ]
      }
    );
  };
  const destination = ({ type, options }) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Name, { children: options?.[TYPES3[type]?.[0]] ?? options?.path ?? "–" }),
    " ",
    options?.log_raw === "true" && /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Logs secrets in plaintext" })
  ] });
  return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Audit devices",
      rows: devices,
      rowKey: (it) => it.name,
      columns: [
        { title: "Name", cell: (it) => /* @__PURE__ */ a3(Name, { children: it.name }) },
        { title: "Type", kind: "optional", cell: (it) => /* @__PURE__ */ a3(Badge, { children: it.type }) },
        { title: "Destination", cell: destination },
        { title: "Description", kind: "optional", cell: (it) => /* @__PURE__ */ a3(Prose, { children: it.description }) },
        mayDisable && { title: "Actions", kind: "actions", cell: disable }
      ]
    }
  ) });
}
function NewDevice({ onEnabled, onClose }) {
  const { values, bind } = useValues({ type: "file", name: "", destination: "" });
  const { type } = values;
  const [option2, label, usual, example] = TYPES3[type];
  const [name, destination] = [values.name || type, values.destination.trim() || usual];
  const enable = async () => {
    await api.write(`sys/audit/${checkedName("name", name)}`, { type, options: { [option2]: destination } });
    toast(`Enabled the audit device ${name}`);
    onEnabled();
  };
  const declared = type === "file" && !values.destination ? "/var/log/strongroom/audit.log" : destination || example;
  const stanza = `audit "${type}" ${JSON.stringify(name)} {
  options {
    ${option2} = ${JSON.stringify(declared)}
  }
}`;
  const help = type === "file" ? "Relative paths are resolved against the server's audit_directory." : "Must be listed in the server's audit_destinations.";
  return /* @__PURE__ */ a3(ConfirmDialog, { harmless: true, verb: "Enable", title: "Enable an audit device", onConfirm: enable, onClose, children: /* @__PURE__ */ a3("div", { class: "stack", children: [
    /* @__PURE__ */ a3("div", { class: "field-pair", children: [
      /* @__PURE__ */ a3(SelectField, { label: "Type", options: Object.keys(TYPES3), ...bind("type") }),
      /* @__PURE__ */ a3(TextField, { label: "Name", placeholder: type, ...bind("name") })
    ] }),
    /* @__PURE__ */ a3(
      TextField,
      {
        label,
        required: !usual,
        placeholder: usual || `e.g. ${example}`,
        help,
        ...bind("destination")
      }
    ),
    /* @__PURE__ */ a3("p", { class: "muted", children: [
      "This requires ",
      /* @__PURE__ */ a3("code", { children: "unsafe_allow_api_audit_creation" }),
      ". Without it, add this to the configuration of each node, and send SIGHUP:"
    ] }),
    /* @__PURE__ */ a3(Copyable, { value: stanza, what: "stanza" })
  ] }) });
}

// web/operate/records.tsx
var CONCURRENT_READS = 8;
async function loadEntries(list2) {
  const { keys } = await api.list(list2);
  const entries = [];
  const read2 = async (name) => ({ name, data: await api.read(`${list2}/${name}`) });
  while (keys.length > 0) entries.push(...await Promise.all(keys.splice(0, CONCURRENT_READS).map(read2)));
  return entries;
}
function Records({ kind, onChange }) {
  const { title, noun, list: list2, needs } = kind;
  const loaded = useLoad(() => loadEntries(list2), [list2]);
  const can = useCan([`${list2}/-`]);
  const [edited2, setEdited] = s2();
  const mayWrite = can(`${list2}/-`, "update", ...needs);
  const changed = (message) => {
    toast(message);
    loaded.reload();
    onChange?.();
  };
  const buttons = (entry) => {
    const { name } = entry;
    const remove2 = () => api.remove(`${list2}/${name}`).then(() => changed(`Deleted the ${noun} ${name}`));
    return /* @__PURE__ */ a3($, { children: [
      mayWrite && /* @__PURE__ */ a3(Button, { kind: "quiet", label: `Edit ${name}`, onClick: () => setEdited(entry), children: "Edit" }),
      can(`${list2}/-`, "delete", ...needs) && /* @__PURE__ */ a3(
        ConfirmButton,
        {
          kind: "quiet",
          verb: "Delete",
          label: `Delete ${name}`,
          name,
          title: `Delete the ${noun} ${name}?`,
          onConfirm: remove2,
          children: kind.loss
        }
      )
    ] });
  };
  const columns = [
    { title: "Name", cell: ({ name }) => /* @__PURE__ */ a3(Name, { children: name }) },
    ...kind.columns,
    { title: "Actions", kind: "actions", cell: buttons }
  ];
  return /* @__PURE__ */ a3(
    Card,
    {
      flush: true,
      title,
      actions: mayWrite && /* @__PURE__ */ a3(Button, { icon: "plus", onClick: () => setEdited("new"), children: [
        "New ",
        noun
      ] }),
      children: [
        /* @__PURE__ */ a3(Await, { loaded, children: (rows) => rows.length > 0 ? /* @__PURE__ */ a3(Table, { label: title, rows, rowKey: (it) => it.name, columns }) : /* @__PURE__ */ a3(Empty, { icon: "layers", title: `No ${title.toLowerCase()} yet`, children: kind.purpose }) }),
        edited2 && /* @__PURE__ */ a3(
          Editor2,
          {
            kind,
            entry: edited2 === "new" ? void 0 : edited2,
            onSaved: changed,
            onClose: () => setEdited(void 0)
          }
        )
      ]
    }
  );
}
function Editor2({ kind, entry, onSaved, onClose }) {
  const { noun, list: list2, method } = kind;
  const [name, setName] = s2(entry?.name ?? "");
  const loaded = useLoad(async () => {
    const { openapi } = await api.call("GET", `${list2}/name`, { query: { help: 1 } });
    return endpointsOf(openapi)[0]?.write?.input ?? [];
  }, [list2]);
  const all = loaded.data ?? [];
  const base = entry ? storedValues(all, entry.data) : kind.defaults;
  const blank = Object.fromEntries(entry ? [] : all.map((it) => [it.name, null]));
  const fields = useFields((values) => kind.fields(all, { ...base, ...values }), { ...blank, ...base });
  const body = bodyOf(entry ? method : "resend", all, base, fields.changes);
  const save3 = useAction(async () => {
    fields.check();
    if (!entry) await checkUnused(noun, list2, checkedName("name", name));
    const latest2 = entry && storedValues(all, await api.read(`${list2}/${name}`));
    await api.write(`${list2}/${name}`, latest2 ? bodyOf(method, all, latest2, fields.changes) : body);
    onSaved(`Saved the ${noun} ${name}`);
    onClose();
  });
  return /* @__PURE__ */ a3(Dialog, { wide: true, title: entry ? `Edit the ${noun} ${name}` : `New ${noun}`, onClose, children: /* @__PURE__ */ a3(
    Form,
    {
      action: save3,
      submit: "Save",
      disabled: !loaded.data || entry && !fields.isChanged,
      actions: /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Cancel" }),
      children: [
        /* @__PURE__ */ a3("fieldset", { class: "stack", disabled: save3.isBusy, children: [
          !entry && /* @__PURE__ */ a3(TextField, { label: "Name", required: true, value: name, onChange: setName }),
          /* @__PURE__ */ a3(Await, { loaded, children: () => fields.view })
        ] }),
        kind.note && /* @__PURE__ */ a3("p", { class: "muted", children: kind.note }),
        /* @__PURE__ */ a3(Command, { text: requestCommand("write", `${list2}/${name || "NAME"}`, body, all) })
      ]
    }
  ) });
}

// web/operate/backups.tsx
var STATUS_MS = 5e3;
var PREFIXES2 = {
  local: "local_",
  "aws-s3": "aws_",
  "azure-blob": "azure_",
  "google-gcs": "google_"
};
var MAIN = /^(interval|retain|storage_type|path_prefix|aws_s3_region|azure_account_(name|key))$|_bucket$|_container_name$/;
function fieldsOf2(all, { storage_type }) {
  const foreign = Object.entries(PREFIXES2).filter(([type]) => type !== storage_type);
  const isCloud = (name) => Number(Object.values(PREFIXES2).some((it) => name.startsWith(it)));
  return all.filter(({ name }) => !foreign.some(([, prefix]) => name.startsWith(prefix))).sort(
    (a4, b2) => isCloud(a4.name) - isCloud(b2.name) || Number(a4.name === "path_prefix") - Number(b2.name === "path_prefix")
  ).map((it) => ({
    ...it,
    isMain: MAIN.test(it.name),
    schema: it.name === "storage_type" ? { ...it.schema, enum: Object.keys(PREFIXES2) } : it.schema
  }));
}
var SCHEDULES = {
  title: "Schedules",
  noun: "schedule",
  list: `${SNAPSHOT}-auto/config`,
  needs: ["sudo"],
  method: "merge",
  purpose: "The active node can save snapshots to a directory or bucket on a schedule.",
  loss: "The server will stop taking these snapshots.",
  defaults: { interval: "24h", retain: 7, storage_type: "local" },
  fields: fieldsOf2
};
function LastRun({ state }) {
  if (!state?.consecutive_errors) return /* @__PURE__ */ a3(Time, { at: state?.last_snapshot_start });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Failing" }),
    " ",
    /* @__PURE__ */ a3(Prose, { children: state.last_snapshot_error })
  ] });
}
function BackupsPage() {
  const statusPath = `${SNAPSHOT}-status`;
  const can = useCan([SNAPSHOT, statusPath]);
  const mayWatch = can(statusPath, "read", "sudo");
  const status = useLoad(async () => mayWatch ? api.read(statusPath) : void 0, [mayWatch], STATUS_MS);
  const save3 = useAction(downloadSnapshot);
  const columns = [
    {
      title: "Schedule",
      kind: "optional",
      cell: ({ data }) => `Every ${duration(data.interval)}, keeps ${data.retain}`
    },
    {
      title: "Destination",
      kind: "optional",
      cell: ({ data }) => /* @__PURE__ */ a3(Name, { children: `${data.storage_type}: ${data.path_prefix}` })
    },
    { title: "Last snapshot", cell: ({ name }) => /* @__PURE__ */ a3(LastRun, { state: status.data?.schedules[name] }) }
  ];
  const download2 = can(SNAPSHOT, "read") && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "download", busy: save3.isBusy, onClick: save3.run, children: "Download snapshot" });
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Backups",
      intro: "Snapshots are encrypted. To restore one, you also need the unseal keys or KMS key. Store them separately.",
      actions: download2,
      children: [
        /* @__PURE__ */ a3(ErrorNotice, { error: save3.error ?? status.error }),
        /* @__PURE__ */ a3(Records, { kind: { ...SCHEDULES, columns }, onChange: status.reload }),
        /* @__PURE__ */ a3(Card, { title: "Restore", children: [
          /* @__PURE__ */ a3("p", { class: "muted", children: "A restore replaces all data, including your current token. Inspect the snapshot, then restore it with the CLI." }),
          /* @__PURE__ */ a3(Command, { text: rootCommand("operator snapshot inspect", "backup.snap") }),
          /* @__PURE__ */ a3(Command, { text: rootCommand("operator snapshot restore", "backup.snap") }),
          /* @__PURE__ */ a3("p", { class: "muted", children: "To test another cluster's snapshot, restore it as a test copy, which changes no other systems." }),
          /* @__PURE__ */ a3(Command, { text: rootCommand("operator snapshot restore", "-force", "-test-copy", "backup.snap") }),
          /* @__PURE__ */ a3("p", { class: "muted", children: "If that cluster is gone, this one can replace it. It then rotates passwords and revokes leases." }),
          /* @__PURE__ */ a3(Command, { text: rootCommand("operator snapshot restore", "-force", "-as-original", "backup.snap") })
        ] })
      ]
    }
  );
}

// web/operate/quotas.tsx
var MAIN2 = ["rate", "interval", "max_leases", "path"];
async function loadMountPaths() {
  const [engines, methods] = await Promise.all([loadMounts(ENGINES), loadMounts(AUTH_METHODS)]);
  return [...engines.map(({ name }) => name), ...methods.map(({ name }) => AUTH_METHODS.prefix + name)];
}
var COMMON2 = {
  needs: [],
  method: "resend",
  fields: (all) => all.filter(({ name }) => !/^(type|name|secondary_rate)$/.test(name)).sort((a4, b2) => MAIN2.indexOf(a4.name) - MAIN2.indexOf(b2.name)).map((it) => ({
    ...it,
    isMain: MAIN2.includes(it.name),
    loadNames: it.name === "path" ? loadMountPaths : void 0
  }))
};
var SCOPE = {
  title: "Applies to",
  kind: "optional",
  cell: ({ data: { path, role } }) => /* @__PURE__ */ a3(Name, { children: `${path || "All requests"}${role && `, role ${role}`}` })
};
var RATES = {
  ...COMMON2,
  title: "Rate limits",
  noun: "rate limit",
  list: "sys/quotas/rate-limit",
  purpose: "A rate limit keeps one client from overloading the server.",
  loss: "Matching requests fall back to a broader quota, if there is one.",
  note: "A rate limit without a path also applies to you, and stops standbys from serving reads.",
  defaults: { rate: 1e3, interval: "1s" },
  columns: [
    SCOPE,
    {
      title: "Limit",
      cell: ({ data: { rate, interval, group_by } }) => `${count(toNumber(rate), "request")} in ${duration(toNumber(interval))}, ${group_by === "none" ? "across all clients" : "per IP address"}`
    }
  ]
};
var LEASES = {
  ...COMMON2,
  title: "Lease count quotas",
  noun: "lease count quota",
  list: "sys/quotas/lease-count",
  purpose: "A lease count quota keeps a faulty client from filling the storage backend with tokens and leases.",
  loss: "Matching leases fall back to a broader quota, if there is one.",
  note: "At the limit, the server rejects new leases and logins.",
  defaults: { max_leases: 1e5 },
  columns: [
    SCOPE,
    {
      title: "Leases",
      cell: ({ data: { counter, max_leases } }) => /* @__PURE__ */ a3($, { children: [
        counter.toLocaleString("en"),
        " of ",
        toNumber(max_leases).toLocaleString("en"),
        " ",
        counter >= max_leases && /* @__PURE__ */ a3(Badge, { tone: "bad", children: "Full" })
      ] })
    }
  ]
};
function QuotasPage() {
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Quotas",
      intro: "Requests that exceed a quota are rejected with status 429.",
      command: command("list", RATES.list),
      children: [
        /* @__PURE__ */ a3(Records, { kind: RATES }),
        /* @__PURE__ */ a3(Records, { kind: LEASES })
      ]
    }
  );
}

// web/kv/link.tsx
function secretLink(mount, path, query) {
  return link(`secrets/${mount.path}${path}`, query);
}
function openSecret(mount, path, query) {
  go(secretLink(mount, path, query));
}
function crumbsOf(mount, path) {
  const home = { label: "Secrets", href: link("secrets") };
  if (path === "") return [home];
  const names2 = path.replace(/\/$/, "").split("/").slice(0, -1);
  const folders = names2.map((label, at) => ({
    label,
    href: secretLink(mount, `${names2.slice(0, at + 1).join("/")}/`)
  }));
  return [home, { label: mount.path.slice(0, -1), href: secretLink(mount, "") }, ...folders];
}

// web/secret/changes.tsx
var KEYS_PER_STEP = 50;
function textsOf({ before, after }) {
  const isPlain2 = (value) => value === void 0 || typeof value === "string" && (value.includes("\n") || /^\S(.*\S)?$/.test(value));
  const asJson2 = !isPlain2(before) || !isPlain2(after);
  const text2 = (value) => value === void 0 ? "" : asJson2 ? JSON.stringify(value, null, 2) : String(value);
  return { before: text2(before), after: text2(after) };
}
function Kind({ before, after }) {
  if (before === void 0) return /* @__PURE__ */ a3(Badge, { tone: "good", children: "added" });
  if (after === void 0) return /* @__PURE__ */ a3(Badge, { tone: "bad", children: "removed" });
  const [from, to] = [typeOf(before), typeOf(after)];
  return /* @__PURE__ */ a3(Badge, { tone: "warning", children: from === to ? "changed" : `${from} to ${to}` });
}
function Item3({ change, control }) {
  const [isShown, setShown] = s2(false);
  const label = `${isShown ? "Hide" : "Show"} the difference in ${visible(change.key)}`;
  return /* @__PURE__ */ a3("li", { children: [
    /* @__PURE__ */ a3("div", { class: "change-head", children: [
      /* @__PURE__ */ a3("span", { children: [
        /* @__PURE__ */ a3(Name, { children: change.key }),
        " ",
        !control && /* @__PURE__ */ a3(Kind, { before: change.before, after: change.after })
      ] }),
      control,
      /* @__PURE__ */ a3(Button, { kind: "quiet", icon: isShown ? "eyeOff" : "eye", label, onClick: () => setShown(!isShown) })
    ] }),
    isShown && /* @__PURE__ */ a3(Diff, { ...textsOf(change) })
  ] });
}
function Changes2({ label, changes: changes2, control }) {
  const [limit, setLimit] = s2(KEYS_PER_STEP);
  if (changes2.length === 0) return /* @__PURE__ */ a3("p", { class: "muted", children: "No differences." });
  return /* @__PURE__ */ a3("ul", { class: "changes", "aria-label": label, children: [
    changes2.slice(0, limit).map((change) => /* @__PURE__ */ a3(Item3, { change, control: control?.(change) }, change.key)),
    changes2.length > limit && /* @__PURE__ */ a3("li", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { onClick: () => setLimit(limit + 4 * KEYS_PER_STEP), children: "Show more" }),
      /* @__PURE__ */ a3("span", { class: "muted", children: count(changes2.length - limit, "more key") })
    ] })
  ] });
}

// web/secret/compare.ts
var mapOf2 = (data) => new Map(Object.entries(data));
function isSame(a4, b2) {
  if (a4 === b2) return true;
  if (isObject(a4) && isObject(b2)) return changesOf(a4, b2).length === 0;
  if (Array.isArray(a4) && Array.isArray(b2)) return a4.length === b2.length && a4.every((item, i3) => isSame(item, b2[i3]));
  return JSON.isRawJSON(a4) && JSON.isRawJSON(b2) && a4.rawJSON === b2.rawJSON;
}
function changesOf(before, after) {
  const [old, next] = [mapOf2(before), mapOf2(after)];
  return [.../* @__PURE__ */ new Set([...old.keys(), ...next.keys()])].map((key) => ({ key, before: old.get(key), after: next.get(key) })).filter((change) => !isSame(change.before, change.after));
}
function clashesOf(base, theirs, mine) {
  const old = mapOf2(base);
  return changesOf(theirs, mine).filter(
    ({ key, before, after }) => !isSame(old.get(key), before) && !isSame(old.get(key), after)
  );
}
function combine(base, theirs, mine, choices = /* @__PURE__ */ new Map()) {
  const result = mapOf2(theirs);
  for (const { key, after } of changesOf(base, mine)) {
    const choice = choices.get(key) ?? "mine";
    if (choice === "theirs") continue;
    let name = key;
    while (choice === "both" && (result.has(name) || Object.hasOwn(mine, name))) name += "_mine";
    if (after === void 0) result.delete(name);
    else result.set(name, after);
  }
  return Object.fromEntries(result);
}
function mergePatch(before, after) {
  const entry = ({ key, before: old, after: next }) => {
    if (next === null) throw new Error("A patch cannot set a value to null. Use another value, or remove the key.");
    return [key, isObject(next) ? mergePatch(isObject(old) ? old : {}, next) : next ?? null];
  };
  return Object.fromEntries(changesOf(before, after).map(entry));
}

// web/secret/conflict.tsx
function explain({ state, version }) {
  if (state === "unreadable")
    return "Your token cannot read the current values. If you continue, you will overwrite them.";
  if (state !== "live") return "The secret was deleted. If you continue, you will recreate it with your values.";
  return version ? `The current version is ${version}.` : "The secret now has different values.";
}
function Chooser(props) {
  const { key, before, after } = props.clash;
  return /* @__PURE__ */ a3(
    "select",
    {
      "aria-label": `Value to keep for ${visible(key)}`,
      value: props.choice ?? "mine",
      onChange: (event) => props.onChange(event.currentTarget.value),
      children: [
        /* @__PURE__ */ a3("option", { value: "mine", children: after === void 0 ? "Remove, as I did" : "Keep mine" }),
        /* @__PURE__ */ a3("option", { value: "theirs", children: before === void 0 ? "Remove, as they did" : "Keep theirs" }),
        before !== void 0 && after !== void 0 && /* @__PURE__ */ a3("option", { value: "both", children: "Keep both" })
      ]
    }
  );
}
function ConflictDialog({ base, theirs, mine, onResolve, onClose }) {
  const [choices, setChoices] = s2(/* @__PURE__ */ new Map());
  const { data } = theirs;
  const clashes = data ? clashesOf(base, data, mine) : [];
  const action = useAction(async () => onResolve(data ? combine(base, data, mine, choices) : mine));
  const chooser = (clash) => /* @__PURE__ */ a3(
    Chooser,
    {
      clash,
      choice: choices.get(clash.key),
      onChange: (choice) => setChoices(new Map(choices).set(clash.key, choice))
    }
  );
  const back = /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Back to editing" });
  return /* @__PURE__ */ a3(Dialog, { title: "The secret has changed since you opened it", wide: true, onClose, children: /* @__PURE__ */ a3(Form, { action, submit: data ? "Merge and review" : "Continue to review", actions: back, children: [
    /* @__PURE__ */ a3("p", { children: [
      explain(theirs),
      " Your changes are not saved yet."
    ] }),
    data && /* @__PURE__ */ a3("section", { class: "change-group", children: [
      /* @__PURE__ */ a3("h3", { children: "Their changes" }),
      /* @__PURE__ */ a3(Changes2, { label: "Their changes", changes: changesOf(base, data) })
    ] }),
    clashes.length > 0 && /* @__PURE__ */ a3("section", { class: "change-group", children: [
      /* @__PURE__ */ a3("h3", { children: "Changed by both" }),
      /* @__PURE__ */ a3("p", { class: "muted", children: "Their value is marked with − and yours with +. “Keep both” adds _mine to your key." }),
      /* @__PURE__ */ a3(Changes2, { label: "Changed by both", changes: clashes, control: chooser })
    ] })
  ] }) });
}

// web/secret/syntax.ts
var DEPTH_MAX = 128;
var SPACE = /[ \t\r\n]*/y;
var LITERAL = /true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y;
var PLAIN_CHARACTERS = /[ !#-[\]-\uffff]*/y;
var ESCAPE = /\\(["\\/bfnrt]|u[0-9a-fA-F]{4})/y;
var Scanner = class {
  constructor(text2) {
    this.text = text2;
  }
  text;
  offset = 0;
  /** Skips a match of the pattern, and reports whether there is one. */
  skip(pattern) {
    pattern.lastIndex = this.offset;
    const isFound = pattern.test(this.text);
    if (isFound) this.offset = pattern.lastIndex;
    return isFound;
  }
  /** Skips white space, and then the character if it is next. */
  take(character) {
    this.skip(SPACE);
    const isFound = this.text[this.offset] === character;
    if (isFound) this.offset++;
    return isFound;
  }
  value(depth) {
    if (depth > DEPTH_MAX) throw new SyntaxError("The value is nested too deeply.");
    const keys = /* @__PURE__ */ new Set();
    if (this.take('"')) this.restOfString();
    else if (this.take("[")) this.items("]", () => this.value(depth + 1));
    else if (this.take("{")) this.items("}", () => this.member(keys, depth + 1));
    else if (!this.skip(LITERAL)) throw new SyntaxError("Expected a value. Strings need double quotes.");
  }
  items(end, item) {
    if (this.take(end)) return;
    do
      item();
    while (this.take(","));
    if (!this.take(end)) throw new SyntaxError(`Expected a comma or ${end}.`);
  }
  member(keys, depth) {
    if (!this.take('"')) throw new SyntaxError("Expected a key in double quotes.");
    const start = this.offset - 1;
    this.restOfString();
    const key = JSON.parse(this.text.slice(start, this.offset));
    if (keys.has(key)) {
      this.offset = start;
      throw new SyntaxError(`The key "${visible(key)}" occurs twice.`);
    }
    keys.add(key);
    if (!this.take(":")) throw new SyntaxError("Expected a colon.");
    this.value(depth);
  }
  restOfString() {
    do
      this.skip(PLAIN_CHARACTERS);
    while (this.skip(ESCAPE));
    const next = this.text[this.offset];
    if (next === "\\") throw new SyntaxError("Invalid escape sequence. Write a backslash as \\\\.");
    if (next !== '"') throw new SyntaxError("Expected a closing quote. Write a newline as \\n, and a tab as \\t.");
    this.offset++;
  }
};
function findMistake(text2) {
  const scanner = new Scanner(text2);
  try {
    scanner.value(0);
    scanner.skip(SPACE);
    if (scanner.offset < text2.length) throw new SyntaxError("Expected the end of the text.");
    return void 0;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const lines = text2.slice(0, scanner.offset).split("\n");
    const position = `Line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
    return { message: `${position}: ${error.message}`, offset: scanner.offset };
  }
}

// web/secret/draft.ts
var lastId = 0;
function emptyRow() {
  return { id: ++lastId, key: "", text: "", type: "text", isMasked: false };
}
function typedText(value) {
  if (typeof value === "string") {
    if (!value.includes("\r")) return { type: "text", text: value };
    if (!/[\r\n]/.test(value.replaceAll("\r\n", ""))) return { type: "crlf", text: value.replaceAll("\r\n", "\n") };
  }
  return { type: "json", text: JSON.stringify(value, null, 2) };
}
function rowsOf2(data, isMasked = true) {
  const rows = Object.entries(data).map(
    ([key, value]) => ({ ...emptyRow(), ...typedText(value), key, loadedKey: key, isMasked })
  );
  return rows.length > 0 ? rows : [emptyRow()];
}
function jsonOf3(data) {
  return { json: JSON.stringify(data, null, 2) };
}
function rowValue({ type, text: text2 }) {
  if (type === "json") return parseJson(text2);
  return type === "crlf" ? text2.replaceAll("\n", "\r\n") : text2;
}
function checkRows(rows) {
  const problems = /* @__PURE__ */ new Map();
  const keys = /* @__PURE__ */ new Set();
  const used = rows.filter((row) => row.key !== "" || row.text !== "" || row.loadedKey === "");
  for (const row of used) {
    const lacksKey = row.key === "" && row.loadedKey !== "";
    const key = lacksKey ? "Enter a key." : keys.has(row.key) ? "This key occurs twice." : void 0;
    const value = row.type === "json" ? findMistake(row.text)?.message : void 0;
    if (key || value) problems.set(row.id, { key, value });
    keys.add(row.key);
  }
  if (problems.size > 0) return { problems };
  return { problems, data: Object.fromEntries(used.map((row) => [row.key, rowValue(row)])) };
}
function check2(draft) {
  if ("rows" in draft) return checkRows(draft.rows);
  const problems = /* @__PURE__ */ new Map();
  const mistake = findMistake(draft.json);
  if (mistake) return { problems, mistake };
  const data = parseJson(draft.json);
  if (isObject(data)) return { problems, data };
  return { problems, mistake: { message: 'A secret is an object, such as {"key": "value"}.', offset: 0 } };
}

// web/secret/values.tsx
var FILTER_ABOVE = 12;
function matches2(key, filter) {
  return key.toLowerCase().includes(filter.toLowerCase());
}
function SecretValues({ data }) {
  const [filter, setFilter] = s2("");
  const entries = Object.entries(data);
  const hasFilter = entries.length > FILTER_ABOVE;
  const rows = hasFilter ? entries.filter(([key]) => matches2(key, filter)) : entries;
  return /* @__PURE__ */ a3("div", { class: "secret-values", children: [
    hasFilter && /* @__PURE__ */ a3("div", { class: "card-body", children: /* @__PURE__ */ a3(SearchField, { label: "Filter keys", value: filter, onChange: setFilter }) }),
    /* @__PURE__ */ a3(
      Table,
      {
        label: "Values",
        rows,
        rowKey: ([key]) => key,
        columns: [
          { title: "Key", cell: ([key]) => /* @__PURE__ */ a3(Name, { children: key || '""' }) },
          { title: "Value", cell: ([key, value]) => /* @__PURE__ */ a3(Masked, { value, what: key }) }
        ]
      }
    ),
    rows.length === 0 && /* @__PURE__ */ a3("p", { class: "card-body muted", children: hasFilter ? "No key matches." : "There are no keys." })
  ] });
}

// web/secret/rows.tsx
var ROWS_PER_STEP2 = 50;
var LINES_MAX = 10;
function TypeAndMask({ row, name, onChange }) {
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(
      "select",
      {
        "aria-label": `Type of ${name}`,
        value: row.type,
        onChange: (event) => onChange({ type: event.currentTarget.value }),
        children: [
          /* @__PURE__ */ a3("option", { value: "text", children: "Text" }),
          /* @__PURE__ */ a3("option", { value: "crlf", children: "Text, CRLF" }),
          /* @__PURE__ */ a3("option", { value: "json", children: "JSON" })
        ]
      }
    ),
    /* @__PURE__ */ a3(
      Button,
      {
        kind: "quiet",
        icon: row.isMasked ? "eye" : "eyeOff",
        label: `${row.isMasked ? "Show" : "Hide"} ${name}`,
        onClick: () => onChange({ isMasked: !row.isMasked })
      }
    )
  ] });
}
function RowFields({ row, position, problem, isPlain: isPlain2, onChange, onRemove }) {
  const note = j2();
  const name = visible(row.key) || `key ${position}`;
  const text2 = row.isMasked ? "" : row.text;
  const common = { ...PRIVATE_INPUT, "aria-describedby": note, dir: "auto" };
  return /* @__PURE__ */ a3("div", { class: "pair", "data-row": row.id, children: [
    /* @__PURE__ */ a3(
      "input",
      {
        ...common,
        "aria-label": `Key ${position}`,
        "aria-invalid": Boolean(problem?.key),
        placeholder: "Key",
        value: row.key,
        onInput: (event) => onChange({ key: event.currentTarget.value })
      }
    ),
    /* @__PURE__ */ a3(
      "textarea",
      {
        ...common,
        "aria-label": `Value of ${name}`,
        "aria-invalid": Boolean(problem?.value),
        placeholder: row.isMasked ? "••••••••  Type to replace" : "Value",
        rows: Math.max(text2.split("\n", LINES_MAX).length, text2.length > 50 ? 3 : 1),
        value: text2,
        onInput: (event) => onChange({ text: event.currentTarget.value, isMasked: false })
      }
    ),
    /* @__PURE__ */ a3("div", { class: "pair-tools", children: [
      !isPlain2 && /* @__PURE__ */ a3(TypeAndMask, { row, name, onChange }),
      /* @__PURE__ */ a3(Button, { kind: "quiet", icon: "trash", label: `Remove ${name}`, onClick: onRemove })
    ] }),
    /* @__PURE__ */ a3(PairRemark, { pair: [row.key, row.type === "json" ? "" : row.text] }),
    /* @__PURE__ */ a3("div", { id: note, class: "field-note field-error", role: "alert", children: problem && [problem.key, problem.value].filter(Boolean).join(" ") })
  ] });
}
function Rows2({ rows, problems, isPlain: isPlain2, onChange }) {
  const [filter, setFilter] = s2("");
  const [limit, setLimit] = s2(ROWS_PER_STEP2);
  const [added, setAdded] = s2();
  const list2 = _2(null);
  const pinned = _2(/* @__PURE__ */ new Set()).current;
  for (const id of [...problems?.keys() ?? []].slice(0, ROWS_PER_STEP2)) pinned.add(id);
  d2(() => list2.current?.querySelector(`[data-row="${added}"] input`)?.focus(), [added]);
  const found = rows.filter(({ loadedKey }) => loadedKey !== void 0 && matches2(loadedKey, filter));
  const page = new Set(found.slice(0, limit));
  const isShown = (row) => page.has(row) || row.loadedKey === void 0 || pinned.has(row.id);
  const add2 = () => {
    const row = emptyRow();
    onChange([...rows, row]);
    setAdded(row.id);
  };
  const remove2 = (row) => {
    onChange(rows.filter((other) => other !== row));
    list2.current?.querySelector(":scope > .row button")?.focus({ preventScroll: true });
  };
  const fields = (row, index) => /* @__PURE__ */ a3(
    RowFields,
    {
      ...{ row, isPlain: isPlain2, position: index + 1, problem: problems?.get(row.id) },
      onChange: (change) => onChange(rows.with(index, { ...row, ...change })),
      onRemove: () => remove2(row)
    },
    row.id
  );
  return /* @__PURE__ */ a3("div", { class: "pairs", ref: list2, children: [
    (found.length > FILTER_ABOVE || filter) && /* @__PURE__ */ a3(SearchField, { label: "Filter keys", value: filter, onChange: setFilter }),
    rows.flatMap((row, index) => isShown(row) ? [fields(row, index)] : []),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { icon: "plus", onClick: add2, children: "Add key" }),
      found.length > limit && /* @__PURE__ */ a3(Button, { onClick: () => setLimit(limit + ROWS_PER_STEP2), children: "Show more" }),
      found.length > limit && /* @__PURE__ */ a3("span", { class: "muted", children: count(found.length - limit, "more key") })
    ] })
  ] });
}

// web/secret/editor.tsx
function useDraft2(initial) {
  const [draft, set] = s2(initial);
  const [failure, setFailure] = s2();
  const element = _2(null);
  const checked = A2(() => check2(draft), [draft]);
  d2(() => {
    const field2 = failure && element.current?.querySelector('[aria-invalid="true"]');
    if (failure?.offset !== void 0) field2?.setSelectionRange(failure.offset, failure.offset);
    field2?.focus();
  }, [failure]);
  const validate = () => {
    setFailure(checked.data ? void 0 : { offset: checked.mistake?.offset });
    return checked.data;
  };
  return { draft, checked, showsProblems: failure !== void 0, element, set, validate };
}
function Editor3({ state }) {
  const { draft, set, element } = state;
  const shown = state.showsProblems ? state.checked : void 0;
  const convert = () => {
    const data = state.validate();
    if (data) set("rows" in draft ? jsonOf3(data) : { rows: rowsOf2(data) });
  };
  const reveals = "rows" in draft && draft.rows.some(({ isMasked }) => isMasked);
  const other = reveals ? "Show all as JSON" : "rows" in draft ? "Edit as JSON" : "Edit as fields";
  const toggle = /* @__PURE__ */ a3(Button, { onClick: convert, children: other });
  return /* @__PURE__ */ a3(Card, { title: "Values", actions: toggle, children: /* @__PURE__ */ a3("div", { ref: element, children: "rows" in draft ? /* @__PURE__ */ a3(Rows2, { rows: draft.rows, problems: shown?.problems, onChange: (rows) => set({ rows }) }) : /* @__PURE__ */ a3(
    TextField,
    {
      label: "JSON",
      rows: 16,
      value: draft.json,
      error: shown?.mistake?.message,
      onChange: (json) => set({ json })
    }
  ) }) });
}

// web/secret/layout.tsx
function fullPath({ mount, path }) {
  return mount.path + path;
}
function Layout({ secret: { mount, path }, ...page }) {
  return /* @__PURE__ */ a3(Page, { title: path.slice(folderOf(path).length), trail: crumbsOf(mount, path), ...page });
}

// web/secret/read.ts
async function readMetadata({ mount, path }) {
  const response = await api.raw("GET", apiPath(mount, "metadata", path));
  const { versions, ...settings } = (await jsonOf(response)).data;
  const now = (Date.parse(response.headers.get("Date") ?? "") || Date.now()) + 2e3;
  const history2 = Object.entries(versions).map(([number, stored]) => {
    const state = stored.destroyed ? "destroyed" : Date.parse(stored.deletion_time) <= now ? "deleted" : "live";
    return { ...stored, version: Number(number), state };
  });
  return { ...settings, history: history2.sort((a4, b2) => b2.version - a4.version) };
}
async function findMetadata(secret) {
  if (secret.mount.version === 1) return void 0;
  return readMetadata(secret).catch(
    (error) => hasStatus(error, 404) || isForbidden(error) ? void 0 : Promise.reject(error)
  );
}
async function readSecret(secret, version) {
  const path = apiPath(secret.mount, "data", secret.path);
  try {
    if (secret.mount.version === 1) return { state: "live", data: await api.read(path) };
    const { data, metadata } = await api.read(path, { query: { version } });
    return { ...metadata, state: "live", data: data ?? {} };
  } catch (error) {
    if (isForbidden(error)) {
      return { state: "unreadable", version: version ?? (await findMetadata(secret))?.current_version };
    }
    if (!hasStatus(error, 404)) throw error;
    const metadata = isObject(error.body) ? error.body.data?.metadata : void 0;
    if (!metadata) return { state: "missing", version: version ?? 0 };
    return { ...metadata, state: metadata.destroyed ? "destroyed" : "deleted" };
  }
}

// web/secret/rights.ts
var ENDPOINTS = ["data", "metadata", "delete", "undelete", "destroy"];
var WRAP_PATH = "sys/wrapping/wrap";
function useRights2({ mount, path }) {
  const endpoints = mount.version === 2 ? ENDPOINTS : ENDPOINTS.slice(0, 1);
  const can = useCan([...endpoints.map((endpoint2) => apiPath(mount, endpoint2, path)), WRAP_PATH]);
  return {
    isKnown: can.isKnown,
    may: (capability, endpoint2 = "data") => endpoints.includes(endpoint2) && can(apiPath(mount, endpoint2, path), capability),
    mayShare: can(WRAP_PATH, "update")
  };
}
function waysToWrite({ mount }, { may }, { state }) {
  return {
    put: state === "missing" ? may("create") : may("update") || state === "unreadable" && may("create"),
    patch: mount.version === 2 && (state === "live" || state === "unreadable") && may("patch")
  };
}

// web/secret/save.ts
function isCasMismatch(error) {
  return hasCode(error, "cas_mismatch");
}
function saved({ mount }, version) {
  return { saved: mount.version === 2 ? `Saved version ${version}` : "Saved the secret", version };
}
async function send3(secret, { base, data, isPatch }, cas) {
  const content = isPatch ? mergePatch(base.data ?? {}, data) : data;
  const body = secret.mount.version === 2 ? { data: content, options: { cas } } : content;
  const path = apiPath(secret.mount, "data", secret.path);
  const answer = await api.call(isPatch ? "PATCH" : "POST", path, { body });
  return saved(secret, answer.data?.version);
}
async function verify(secret, { base, data }, reason) {
  const current = await readSecret(secret).catch(() => void 0);
  if (isSame(current?.data, data)) return saved(secret, current?.version);
  const advice = base.state === "unreadable" ? "If you save again, the same data may be written twice." : "You can save again: this page first checks what the server has.";
  throw new Error(`It is not known whether the secret was saved. ${advice}
${reason}`);
}
async function save2(secret, write3) {
  const { base, data } = write3;
  const { namespace: namespace2 } = route.value;
  const current = base.state === "unreadable" ? base : await readSecret(secret);
  if (route.value.namespace !== namespace2) throw new Error("The secret was not saved, because you left its namespace.");
  if (isSame(current.data, data)) return { saved: "The secret already has these values" };
  const isCompared = current.state !== "unreadable";
  if (isCompared && !isSame(current.data, base.data)) return { theirs: current };
  if (!isCompared && current !== base && secret.mount.version === 1) return { theirs: current };
  try {
    return await send3(secret, write3, isCompared ? current.version : base.version);
  } catch (error) {
    if (isCasMismatch(error)) return { theirs: await readSecret(secret) };
    if (hasStatus(error, 0, 409, 502, 504)) return verify(secret, write3, error.message);
    throw error;
  }
}

// web/secret/edit.tsx
function EditPage2({ secret }) {
  const loaded = useLoad(() => readSecret(secret), [fullPath(secret)]);
  const version = secret.mount.version === 2 ? loaded.data?.version : void 0;
  const line = command("kv put", version !== void 0 && `-cas=${version}`, fullPath(secret), "@data.json");
  return /* @__PURE__ */ a3(Layout, { secret, intro: "Edit the values. You can review your changes before saving.", command: line, children: /* @__PURE__ */ a3(Await, { loaded, children: (first) => /* @__PURE__ */ a3(EditForm, { secret, first, onRebase: loaded.reload }) }) });
}
function EditForm({ secret, first, onRebase }) {
  const [base, setBase] = s2(first);
  const [step, setStep] = s2();
  const [keepsOthers, setKeepsOthers] = s2(true);
  const state = useDraft2(() => ({ rows: rowsOf2(first.data ?? {}) }));
  const rights = useRights2(secret);
  const { put, patch } = waysToWrite(secret, rights, base);
  const isBlind = base.state === "unreadable";
  const isPatch = patch && (!put || isBlind && keepsOthers);
  useUnsaved(!isSame(state.checked.data, base.data ?? {}));
  d2(() => {
    const stored = base.data;
    if (first.state !== "unreadable" || !stored) return;
    const isStored = (value) => Object.values(stored).some((it) => isSame(it, value));
    const typed = Object.entries(state.checked.data ?? {}).filter(([, value]) => !isStored(value));
    state.set({ rows: rowsOf2(Object.fromEntries(typed)) });
    setBase(first);
    setStep(void 0);
  }, [first]);
  const review = useAction(async () => {
    const data = state.validate();
    if (data) setStep({ data });
  });
  const resolve = (theirs2, data) => {
    state.set("rows" in state.draft ? { rows: rowsOf2(data) } : jsonOf3(data));
    setBase(theirs2);
    setStep({ data });
    onRebase();
  };
  const close2 = () => setStep(void 0);
  const theirs = step?.theirs;
  const cancel = /* @__PURE__ */ a3(Button, { href: secretLink(secret.mount, secret.path), children: "Cancel" });
  return /* @__PURE__ */ a3($, { children: [
    rights.isKnown && !put && !patch && /* @__PURE__ */ a3(Notice, { tone: "warning", children: "Your token cannot write this secret." }),
    isBlind && /* @__PURE__ */ a3(BlindNotice, { isPatch }),
    /* @__PURE__ */ a3(Form, { action: review, submit: "Review changes", disabled: !put && !patch, actions: cancel, children: [
      /* @__PURE__ */ a3(Editor3, { state }),
      isBlind && put && patch && /* @__PURE__ */ a3(CheckField, { label: "Keep the other keys", value: keepsOthers, onChange: setKeepsOthers })
    ] }),
    step && !theirs && /* @__PURE__ */ a3(
      ReviewDialog,
      {
        secret,
        write: { base, data: step.data, isPatch },
        onConflict: (found) => setStep({ ...step, theirs: found }),
        onClose: close2
      }
    ),
    step && theirs && /* @__PURE__ */ a3(
      ConflictDialog,
      {
        ...{ base: base.data ?? {}, theirs, mine: step.data },
        onResolve: (data) => resolve(theirs, data),
        onClose: close2
      }
    )
  ] });
}
function BlindNotice({ isPatch }) {
  return /* @__PURE__ */ a3(Notice, { tone: "warning", title: "Your token cannot read this secret", children: isPatch ? "Saving sets the keys below, and keeps the others." : "Saving replaces all its keys with those below." });
}
function protection({ mount }, { base, isPatch }) {
  if (base.state === "unreadable") {
    return isPatch ? "Existing keys with these names get the new values." : "All other keys of the secret are removed.";
  }
  if (mount.version === 2) return "The write succeeds only if nobody else has changed the secret.";
  return "This mount has no versions and no check-and-set. The UI checks for changes just before saving, but can miss a concurrent write.";
}
function ReviewDialog({ secret, write: write3, onConflict, onClose }) {
  const [expected, setExpected] = s2("");
  const [isAgreed, setAgreed] = s2(false);
  const replacesUnseen = write3.base.state === "unreadable" && !write3.isPatch;
  const changes2 = changesOf(write3.base.data ?? {}, write3.data);
  const asksVersion = secret.mount.version === 2 && write3.base.version === void 0;
  const isReady = changes2.length > 0 && (isAgreed || !replacesUnseen);
  const action = useAction(async () => {
    if (!isReady) return;
    const base = expected === "" ? write3.base : { ...write3.base, version: Number(expected) };
    const page = route.value;
    const outcome = await save2(secret, { ...write3, base });
    if ("theirs" in outcome) return onConflict(outcome.theirs);
    toast(outcome.saved);
    if (route.value === page) openSecret(secret.mount, secret.path);
  });
  const close2 = () => action.isBusy ? void 0 : onClose();
  const back = /* @__PURE__ */ a3(Button, { onClick: close2, children: "Back to editing" });
  return /* @__PURE__ */ a3(Dialog, { title: "Review changes", wide: true, onClose: close2, children: /* @__PURE__ */ a3(Form, { action, submit: "Save", disabled: !isReady, actions: back, children: [
    /* @__PURE__ */ a3(Changes2, { label: "Your changes", changes: changes2 }),
    /* @__PURE__ */ a3("p", { class: "muted", children: protection(secret, write3) }),
    replacesUnseen && /* @__PURE__ */ a3(CheckField, { label: "Remove the keys that I cannot see", value: isAgreed, onChange: setAgreed }),
    asksVersion && /* @__PURE__ */ a3(
      TextField,
      {
        label: "Current version",
        type: "number",
        help: "Optional, unless the secret requires check-and-set. The write fails if the secret has another version.",
        value: expected,
        onChange: setExpected
      }
    )
  ] }) });
}

// web/secret/author.tsx
function useAuthors(authors) {
  const names2 = useNames(
    "entity",
    authors.map((author) => author?.entity_id)
  );
  return (author) => {
    const { actor, entity_id = "" } = author ?? {};
    const name = names2.get(entity_id) ?? actor ?? entity_id;
    if (!name) return /* @__PURE__ */ a3("span", { class: "muted", children: "unknown" });
    const details = [actor && `Token: ${visible(actor)}`, entity_id && `Entity ID: ${entity_id}`];
    return /* @__PURE__ */ a3("span", { title: details.filter(Boolean).join("\n"), children: /* @__PURE__ */ a3(Name, { children: name }) });
  };
}

// web/secret/metadata.tsx
var AS_MOUNT = "Mount default";
function settingsOf(metadata) {
  const { max_versions, delete_version_after, cas_required, metadata_cas_required } = metadata;
  return {
    max_versions: max_versions === 0 ? "" : String(max_versions),
    delete_version_after: delete_version_after === "0s" ? "" : delete_version_after,
    cas_required,
    metadata_cas_required
  };
}
var customOf = (metadata) => metadata.custom_metadata ?? {};
function MetadataView({ context, metadata }) {
  const { mount, path } = context.secret;
  const settings = settingsOf(metadata);
  const custom = Object.entries(customOf(metadata));
  const author = useAuthors([metadata.last_updated_by]);
  const edit = context.rights.may("update", "metadata") && /* @__PURE__ */ a3(Button, { href: secretLink(mount, path, { tab: "metadata", edit: 1 }), children: "Edit metadata" });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Card, { title: "Custom metadata", actions: edit, children: custom.length === 0 ? /* @__PURE__ */ a3("p", { class: "muted", children: "None. Custom metadata holds notes that are not secret, such as the owner." }) : /* @__PURE__ */ a3(Facts, { facts: custom.map(([key, value]) => [key, /* @__PURE__ */ a3(Value, { children: value }, key)]) }) }),
    /* @__PURE__ */ a3(Card, { title: "Settings", children: /* @__PURE__ */ a3(
      Facts,
      {
        facts: [
          ["Versions to keep", settings.max_versions || AS_MOUNT],
          ["Delete versions after", settings.delete_version_after || AS_MOUNT],
          ["Check-and-set for values", settings.cas_required ? "Required" : AS_MOUNT],
          ["Check-and-set for metadata", settings.metadata_cas_required ? "Required" : AS_MOUNT],
          ["Created", /* @__PURE__ */ a3(Time, { at: metadata.created_time }, "created")],
          ["Updated", /* @__PURE__ */ a3(Time, { at: metadata.updated_time }, "updated")],
          ["Updated by", author(metadata.last_updated_by)]
        ]
      }
    ) })
  ] });
}
function MetadataEditPage({ secret }) {
  const loaded = useLoad(() => readMetadata(secret), [fullPath(secret)]);
  const line = command("kv metadata patch", "-custom-metadata=KEY=VALUE", fullPath(secret));
  return /* @__PURE__ */ a3(Layout, { secret, intro: "Edit the metadata. It applies to all versions.", command: line, children: /* @__PURE__ */ a3(Await, { loaded, children: (first) => /* @__PURE__ */ a3(MetadataForm, { secret, first }) }) });
}
async function write2(secret, base, form, custom) {
  if (!/^\d{0,9}$/.test(form.max_versions)) throw new Error("The number of versions must be a non-negative integer.");
  try {
    await api.write(apiPath(secret.mount, "metadata", secret.path), {
      ...form,
      max_versions: Number(form.max_versions),
      delete_version_after: form.delete_version_after.trim() || "0s",
      custom_metadata: custom,
      metadata_cas: base.current_metadata_version
    });
    return void 0;
  } catch (error) {
    if (isCasMismatch(error)) return readMetadata(secret);
    throw error;
  }
}
function MetadataForm({ secret, first }) {
  const [{ base, replaced }, setBase] = s2({ base: first });
  const [settings, setSettings] = s2(settingsOf(first));
  const state = useDraft2(() => ({ rows: rowsOf2(customOf(first), false) }));
  const isChanged = !isSame(settings, settingsOf(base)) || !isSame(state.checked.data, customOf(base));
  useUnsaved(isChanged);
  const finish = useFinish([settings, state.draft]);
  const action = useAction(async () => {
    const custom = state.validate();
    if (!custom) return;
    const theirs = await write2(secret, base, settings, custom);
    if (!theirs) {
      if (finish("Saved the metadata", secretLink(secret.mount, secret.path, { tab: "metadata" }))) return;
      const saved2 = await readMetadata(secret);
      if (saved2?.current_metadata_version === base.current_metadata_version + 1) setBase({ base: saved2 });
      return;
    }
    setSettings(combine(settingsOf(base), settingsOf(theirs), settings));
    state.set({ rows: rowsOf2(combine(customOf(base), customOf(theirs), custom), false) });
    setBase({ base: theirs, replaced: base });
  });
  const cancel = /* @__PURE__ */ a3(Button, { href: secretLink(secret.mount, secret.path, { tab: "metadata" }), children: "Cancel" });
  return /* @__PURE__ */ a3(Form, { action, submit: "Save metadata", disabled: !isChanged, actions: cancel, children: [
    /* @__PURE__ */ a3(Card, { title: "Custom metadata", children: [
      /* @__PURE__ */ a3("p", { class: "muted", children: "These values are not secret. Everyone who may read the secret or its metadata sees them." }),
      /* @__PURE__ */ a3("div", { ref: state.element, children: /* @__PURE__ */ a3(
        Rows2,
        {
          isPlain: true,
          rows: "rows" in state.draft ? state.draft.rows : [],
          problems: state.showsProblems ? state.checked.problems : void 0,
          onChange: (rows) => state.set({ rows })
        }
      ) })
    ] }),
    /* @__PURE__ */ a3(SettingsFields, { settings, onChange: (change) => setSettings({ ...settings, ...change }) }),
    replaced && /* @__PURE__ */ a3(MetadataConflict, { before: replaced, after: base })
  ] });
}
function MetadataConflict({ before, after }) {
  const text2 = (metadata) => [...Object.entries(customOf(metadata)), ...Object.entries(settingsOf(metadata))].map(([key, value]) => `${key}: ${value === "" ? AS_MOUNT : value}`).join("\n");
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Notice, { tone: "bad", title: "The metadata has changed since you opened it", children: "The changes below were merged into the form. Where they conflict, your values were kept. Review the form and save again." }),
    /* @__PURE__ */ a3(Diff, { before: text2(before), after: text2(after) })
  ] });
}
function SettingsFields(props) {
  const bind = (key) => ({
    value: props.settings[key],
    onChange: (value) => props.onChange({ [key]: value })
  });
  return /* @__PURE__ */ a3(Card, { title: "Settings", children: [
    /* @__PURE__ */ a3("div", { class: "columns", children: [
      /* @__PURE__ */ a3(
        TextField,
        {
          ...bind("max_versions"),
          label: "Versions to keep",
          placeholder: AS_MOUNT,
          help: "The next write removes older versions permanently. If the mount has a higher limit, that limit applies."
        }
      ),
      /* @__PURE__ */ a3(
        TextField,
        {
          ...bind("delete_version_after"),
          label: "Delete versions after",
          placeholder: AS_MOUNT,
          help: "A duration such as 720h. It applies to new versions."
        }
      )
    ] }),
    /* @__PURE__ */ a3(CheckField, { ...bind("cas_required"), label: "Require check-and-set for values" }),
    /* @__PURE__ */ a3(CheckField, { ...bind("metadata_cas_required"), label: "Require check-and-set for metadata" })
  ] });
}

// web/kv/move.tsx
var WORDS = { move: ["Move", "Moved"], copy: ["Copy", "Copied"] };
function send4(transfer, rest, namespace2 = route.value.namespace) {
  const { verb, source, destination, overwrite, onlyNewest, inSteps } = transfer;
  const body = { source, destination, overwrite, newest: onlyNewest ? 1 : 0, in_steps: inSteps, ...rest };
  return api.write(`sys/kv/${verb}`, body, { namespace: namespace2 });
}
function commandOf3({ verb, source, destination, overwrite, onlyNewest, inSteps }) {
  const flags = [overwrite && "-overwrite", onlyNewest && "-newest=1", inSteps && "-in-steps"];
  return command(`kv ${verb}`, ...flags, source, destination);
}
function MoveDialog({ mount, path, onClose }) {
  const source = mount.path + path;
  const flags = { overwrite: false, onlyNewest: false, inSteps: false };
  const [wanted, setWanted] = s2({ verb: "move", source, destination: source, ...flags });
  const [previewed, setPreviewed] = s2();
  const deleted = apiPath(mount, "metadata", isFolder(path) ? `${path}*` : path);
  const can = useCan([deleted]);
  const mayMove = !can.isKnown || can(deleted, "delete");
  const transfer = mayMove ? wanted : { ...wanted, verb: "copy" };
  const preview = useAction(async () => setPreviewed({ transfer, answer: await send4(transfer, { dry_run: true }) }));
  const set = (change) => setWanted({ ...wanted, ...change });
  if (previewed) {
    const { answer } = previewed;
    const planned = { ...previewed.transfer, inSteps: previewed.transfer.inSteps || !answer.data.atomic };
    return /* @__PURE__ */ a3(PlanDialog, { transfer: planned, preview: answer, onBack: () => setPreviewed(void 0), onClose });
  }
  const cancel = /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Cancel" });
  return /* @__PURE__ */ a3(Dialog, { title: `${mayMove ? "Move or copy" : "Copy"} ${source}`, onClose, children: /* @__PURE__ */ a3(Form, { action: preview, submit: "Preview", disabled: transfer.destination === source, actions: cancel, children: [
    /* @__PURE__ */ a3(
      TextField,
      {
        label: "Destination",
        help: `The new path, including the mount.${isFolder(path) ? "" : " With a trailing slash, the secret keeps its name."}`,
        value: transfer.destination,
        onChange: (destination) => set({ destination }),
        required: true
      }
    ),
    mayMove && /* @__PURE__ */ a3(
      SelectField,
      {
        label: "Action",
        value: transfer.verb,
        onChange: (verb) => set({ verb }),
        options: [
          ["move", "Move"],
          ["copy", "Copy"]
        ]
      }
    ),
    /* @__PURE__ */ a3(Options, { mount, transfer, set })
  ] }) });
}
function Options(props) {
  const { mount, transfer, set } = props;
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Replace existing secrets",
        value: transfer.overwrite,
        onChange: (overwrite) => set({ overwrite })
      }
    ),
    mount.version === 2 && /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Only the newest version",
        help: "KV version 1 cannot store version history.",
        value: transfer.onlyNewest,
        onChange: (onlyNewest) => set({ onlyNewest })
      }
    ),
    isFolder(transfer.source) && /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Use multiple transactions",
        help: "For folders that are too large for one transaction.",
        value: transfer.inSteps,
        onChange: (inSteps) => set({ inSteps })
      }
    )
  ] });
}
function linkToResult({ source, destination }, plan) {
  const folder = `${destination.replace(/^\/+|\/$/g, "")}/`;
  return link(`secrets/${isFolder(source) ? folder : plan.secrets[0]?.destination}`);
}
function PlanDialog(props) {
  const { transfer, preview, onBack, onClose } = props;
  const plan = preview.data;
  const [progress, setProgress] = s2({ done: 0, after: "" });
  const [verb, past] = WORDS[transfer.verb];
  const all = count(plan.secrets.length, "secret");
  const action = useAction(async () => {
    const origin = route.value;
    let { done, after } = progress;
    const warnings = /* @__PURE__ */ new Set();
    do {
      const answer = await send4(transfer, { after }, origin.namespace);
      for (const warning of answer.warnings ?? []) warnings.add(warning);
      reportWarnings([origin.namespace, `sys/kv/${transfer.verb}`].filter(Boolean).join("/"), [...warnings]);
      done += answer.data.secrets.length;
      after = answer.data.next ?? "";
      setProgress({ done, after });
    } while (after !== "");
    toast(`${past} ${count(done, "secret")}.`);
    onClose();
    if (route.value === origin) go(linkToResult(transfer, plan));
  });
  useUnsaved(action.isBusy);
  const replaced = plan.secrets.filter((secret) => secret.replaced).length;
  const losesVersions = transfer.onlyNewest && transfer.verb === "move";
  const hasBegun = progress.done > 0;
  const back = !hasBegun && !action.isBusy && /* @__PURE__ */ a3(Button, { onClick: onBack, children: "Back" });
  return /* @__PURE__ */ a3(Dialog, { wide: true, title: `${verb} ${all}?`, onClose: () => action.isBusy || onClose(), children: /* @__PURE__ */ a3(Form, { action, submit: hasBegun ? "Continue" : verb, danger: replaced > 0 || losesVersions, actions: back, children: [
    /* @__PURE__ */ a3(PlanTable, { plan }),
    /* @__PURE__ */ a3(Warnings, { warnings: preview.warnings }),
    replaced > 0 && /* @__PURE__ */ a3(Notice, { tone: "warning", children: [
      "This replaces ",
      count(replaced, "secret"),
      ", with all versions."
    ] }),
    losesVersions && /* @__PURE__ */ a3(Notice, { tone: "warning", children: "This destroys all versions but the newest." }),
    transfer.inSteps && /* @__PURE__ */ a3(Notice, { children: "This takes multiple transactions, so clients may see an incomplete folder until it finishes. Keep this page open." }),
    /* @__PURE__ */ a3(Command, { text: commandOf3(transfer) }),
    hasBegun && /* @__PURE__ */ a3("p", { role: "status", children: `${past} ${progress.done} of ${all}.` })
  ] }) });
}
function PlanTable({ plan }) {
  return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Planned changes",
      rows: plan.secrets,
      rowKey: ({ source }) => source,
      pageSize: 6,
      columns: [
        { title: "From", cell: ({ source }) => /* @__PURE__ */ a3(Name, { children: source }) },
        {
          title: "To",
          cell: ({ destination, replaced }) => /* @__PURE__ */ a3($, { children: [
            /* @__PURE__ */ a3(Name, { children: destination }),
            " ",
            replaced && /* @__PURE__ */ a3(Badge, { tone: "warning", children: "Replaced" })
          ] })
        }
      ]
    }
  ) });
}

// web/secret/actions.tsx
var ACTIONS = {
  delete: { verb: "Delete", done: "Deleted", effect: "Nobody can read this version until it is undeleted." },
  undelete: { verb: "Undelete", done: "Undeleted", effect: "Clients can read this version again." },
  destroy: { verb: "Destroy", done: "Destroyed", effect: "This version's data will be removed permanently." }
};
async function changeVersion({ secret, reload }, action, version) {
  await api.write(apiPath(secret.mount, action, secret.path), { versions: [version] });
  toast(`${ACTIONS[action].done} version ${version}`);
  reload();
}
function VersionButton(props) {
  const { context, action, version, kind } = props;
  const { verb, effect: effect2 } = ACTIONS[action];
  if (!context.rights.may("update", action)) return null;
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      ...{ verb, kind, label: `${verb} version ${version}`, title: `${verb} version ${version}?` },
      harmless: action === "undelete",
      name: action === "destroy" ? nameOf2(context.secret.path) : void 0,
      onConfirm: () => changeVersion(context, action, version),
      children: /* @__PURE__ */ a3("div", { class: "stack", children: [
        /* @__PURE__ */ a3("p", { children: effect2 }),
        /* @__PURE__ */ a3(Command, { text: command(`kv ${action}`, `-versions=${version}`, fullPath(context.secret)) })
      ] })
    }
  );
}
function DeleteButton({ context }) {
  const { secret, rights, current } = context;
  const { mount, path } = secret;
  const [wantsAll, setWantsAll] = s2(false);
  const version = rights.may("update", "delete") ? current.version : void 0;
  const mayDeleteOne = ["live", "unreadable"].includes(current.state) && (Boolean(version) || rights.may("delete"));
  const mayDeleteAll = rights.may("delete", "metadata");
  if (!mayDeleteOne && !mayDeleteAll) return null;
  const isPermanent = mount.version === 1 || !mayDeleteOne || wantsAll;
  const remove2 = async () => {
    if (!isPermanent && version) return changeVersion(context, "delete", version);
    await api.remove(apiPath(mount, isPermanent ? "metadata" : "data", path));
    toast(isPermanent ? "Deleted the secret" : "Deleted the current version");
    if (isPermanent) openSecret(mount, folderOf(path));
    else context.reload();
  };
  const everything = mount.version === 1 ? "The secret will be" : "All versions and the metadata will be";
  return /* @__PURE__ */ a3(
    ConfirmButton,
    {
      verb: "Delete",
      name: isPermanent ? nameOf2(path) : void 0,
      title: `Delete ${fullPath(secret)}?`,
      onConfirm: remove2,
      children: /* @__PURE__ */ a3("div", { class: "stack", children: [
        /* @__PURE__ */ a3("p", { children: isPermanent ? `${everything} removed permanently.` : `This soft-deletes the current version${version ? ` (${version})` : ""}. You can undelete it later.` }),
        mayDeleteOne && mayDeleteAll && /* @__PURE__ */ a3(CheckField, { label: "Destroy all versions and the metadata", value: wantsAll, onChange: setWantsAll }),
        /* @__PURE__ */ a3(
          Command,
          {
            text: command(isPermanent && mount.version === 2 ? "kv metadata delete" : "kv delete", fullPath(secret))
          }
        )
      ] })
    }
  );
}
function RollbackButton({ context, version, kind }) {
  const [isOpen, setOpen] = s2(false);
  const { rights, current } = context;
  if (version === current.version || !rights.may("read") || !rights.may("update")) return null;
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Button, { kind, label: `Roll back to version ${version}`, onClick: () => setOpen(true), children: "Roll back" }),
    isOpen && /* @__PURE__ */ a3(RollbackDialog, { context, version, onClose: () => setOpen(false) })
  ] });
}
function RollbackDialog({ context, version, onClose }) {
  const { secret } = context;
  const loaded = useLoad(async () => {
    const [base, { data }] = await Promise.all([readSecret(secret), readSecret(secret, version)]);
    if (!data) throw new Error(`Version ${version} can no longer be read. Choose another version.`);
    return { base, data };
  }, [version]);
  const action = useAction(async () => {
    if (!loaded.data) return;
    const outcome = await save2(secret, loaded.data);
    if ("theirs" in outcome) {
      loaded.reload();
      throw new Error("The secret has changed since you opened it. Check the differences again, and then roll back.");
    }
    toast(outcome.saved);
    onClose();
    context.reload();
    openSecret(secret.mount, secret.path);
  });
  const cancel = /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Cancel" });
  return /* @__PURE__ */ a3(Dialog, { title: `Roll back to version ${version}?`, wide: true, onClose, children: /* @__PURE__ */ a3(Form, { action, submit: "Roll back", disabled: !loaded.data, actions: cancel, children: [
    /* @__PURE__ */ a3("p", { children: [
      "The values of version ",
      version,
      " become a new version, with these changes."
    ] }),
    /* @__PURE__ */ a3(Await, { loaded, children: ({ base, data }) => /* @__PURE__ */ a3(Changes2, { label: "Changes", changes: changesOf(base.data ?? {}, data) }) }),
    /* @__PURE__ */ a3(Command, { text: command("kv rollback", `-version=${version}`, fullPath(secret)) })
  ] }) });
}

// web/kv/share.tsx
var LIFETIMES = [
  ["10m", "10 minutes"],
  ["1h", "1 hour"],
  ["24h", "1 day"],
  ["168h", "7 days"]
];
var CHOICES_MAX = 30;
async function wrap(data, lifetime) {
  const { wrap_info } = await api.write("sys/wrapping/wrap", data, { headers: { "X-Vault-Wrap-TTL": lifetime } });
  if (!wrap_info) throw new Error("The server returned no wrapping token. Check that the proxy passes all headers.");
  const url = uiUrl.href + link(`unwrap/${wrap_info.token}`);
  return { url, expires: Date.parse(wrap_info.creation_time) / 1e3 + wrap_info.ttl };
}
function ShareDialog({ data, onClose }) {
  const [lifetime, setLifetime] = s2("1h");
  const [omitted, setOmitted] = s2([]);
  const [shared, setShared] = useResult([]);
  const keys = Object.keys(data);
  const chosen = Object.entries(data).filter(([key]) => !omitted.includes(key));
  const action = useAction(async () => setShared(await wrap(Object.fromEntries(chosen), lifetime)));
  const choose = (key) => (isChosen) => setOmitted(isChosen ? omitted.filter((other) => other !== key) : [...omitted, key]);
  const cancel = /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Cancel" });
  return /* @__PURE__ */ a3(Dialog, { title: shared ? "The link is ready" : "Share with a one-time link", onClose, children: shared ? /* @__PURE__ */ a3(SharedLink, { ...shared, onClose }) : /* @__PURE__ */ a3(Form, { action, submit: "Create link", disabled: chosen.length === 0, actions: cancel, children: [
    /* @__PURE__ */ a3("p", { class: "muted", children: "Anyone with the link can view a copy of the values once, without logging in." }),
    keys.length > 1 && keys.length <= CHOICES_MAX && /* @__PURE__ */ a3("fieldset", { class: "share-keys", children: [
      /* @__PURE__ */ a3("legend", { children: "Values to share" }),
      keys.map((key) => /* @__PURE__ */ a3(
        CheckField,
        {
          label: visible(key) || '""',
          value: !omitted.includes(key),
          onChange: choose(key)
        },
        key
      ))
    ] }),
    /* @__PURE__ */ a3(SelectField, { label: "Expires after", value: lifetime, onChange: setLifetime, options: LIFETIMES }),
    /* @__PURE__ */ a3(Command, { text: command("write", `-wrap-ttl=${lifetime}`, "sys/wrapping/wrap", "@values.json") })
  ] }) }, shared?.url);
}
function SharedLink({ url, expires, onClose }) {
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("div", { class: "share-link", children: /* @__PURE__ */ a3(Copyable, { value: url, what: "link" }) }),
    /* @__PURE__ */ a3("p", { class: "muted", children: [
      "Copy it now, because it is not shown again. It works once, and expires ",
      /* @__PURE__ */ a3(Time, { at: expires }),
      "."
    ] }),
    /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(Button, { onClick: onClose, children: "Done" }) })
  ] });
}

// web/secret/versions.tsx
function StateBadges({ shown, current }) {
  return /* @__PURE__ */ a3("span", { class: "row", children: [
    shown.version === current && /* @__PURE__ */ a3(Badge, { tone: shown.state === "live" ? "good" : void 0, children: "current" }),
    shown.state === "deleted" && /* @__PURE__ */ a3(Badge, { tone: "warning", children: "deleted" }),
    shown.state === "destroyed" && /* @__PURE__ */ a3(Badge, { tone: "bad", children: "destroyed" }),
    shown.state === "live" && shown.deletion_time && /* @__PURE__ */ a3(Badge, { tone: "warning", children: [
      "expires ",
      /* @__PURE__ */ a3(Time, { at: shown.deletion_time })
    ] })
  ] });
}
function RowActions({ context, row: { version, state } }) {
  const common = { context, version, kind: "quiet" };
  return /* @__PURE__ */ a3("div", { class: "version-actions", children: [
    state === "live" && /* @__PURE__ */ a3(RollbackButton, { ...common }),
    state !== "destroyed" && /* @__PURE__ */ a3(VersionButton, { ...common, action: state === "live" ? "delete" : "undelete" }),
    state !== "destroyed" && /* @__PURE__ */ a3(VersionButton, { ...common, action: "destroy" })
  ] });
}
function Versions({ context, history: history2 }) {
  const { mount, path } = context.secret;
  const author = useAuthors(history2.flatMap((row) => [row.created_by, row.deleted_by]));
  const authors = ({ created_by, deleted_by }) => /* @__PURE__ */ a3($, { children: [
    author(created_by),
    deleted_by && /* @__PURE__ */ a3("div", { class: "muted", children: [
      "deleted by ",
      author(deleted_by)
    ] })
  ] });
  if (history2.length === 0) {
    return /* @__PURE__ */ a3(Empty, { icon: "clock", title: "No versions yet", children: "This secret has only metadata. Each write adds a version." });
  }
  const number = (row) => /* @__PURE__ */ a3("span", { class: "row", children: [
    /* @__PURE__ */ a3("a", { href: secretLink(mount, path, { version: row.version }), children: [
      "Version ",
      row.version
    ] }),
    /* @__PURE__ */ a3(StateBadges, { shown: row, current: history2[0]?.version })
  ] });
  return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Versions",
      rows: history2,
      rowKey: ({ version }) => String(version),
      columns: [
        { title: "Version", cell: number },
        { title: "Written", kind: "optional", cell: (row) => /* @__PURE__ */ a3(Time, { at: row.created_time }) },
        { title: "Author", kind: "optional", cell: authors },
        { title: "Actions", kind: "actions", cell: (row) => /* @__PURE__ */ a3(RowActions, { context, row }) }
      ]
    }
  ) });
}
function choicesOf3({ current }, pair, history2) {
  const newest = current.version ?? 0;
  const known = history2?.map(({ version }) => version) ?? Array.from({ length: 100 }, (_3, age) => newest - age);
  const numbers = [.../* @__PURE__ */ new Set([...known, pair.from, pair.to])].filter((number) => number > 0);
  return numbers.sort((a4, b2) => b2 - a4).map((number) => [String(number), `Version ${number}`]);
}
function Comparison({ context, pair, history: history2 }) {
  const { secret } = context;
  const loaded = useLoad(() => Promise.all([readSecret(secret, pair.from), readSecret(secret, pair.to)]), [pair]);
  const options = choicesOf3(context, pair, history2);
  const choose = (change) => go(secretLink(secret.mount, secret.path, { tab: "compare", ...pair, ...change }), { replace: true });
  const result = ([from, to]) => {
    if (from.data && to.data) return /* @__PURE__ */ a3(Changes2, { label: "Differences", changes: changesOf(from.data, to.data) });
    const { version, state } = from.data ? to : from;
    return /* @__PURE__ */ a3("p", { class: "muted", children: `Version ${version} is ${state}. Choose another version.` });
  };
  return /* @__PURE__ */ a3(Card, { children: [
    /* @__PURE__ */ a3("div", { class: "version-pair", children: [
      /* @__PURE__ */ a3(SelectField, { label: "From", options, value: `${pair.from}`, onChange: (n2) => choose({ from: +n2 }) }),
      /* @__PURE__ */ a3(Button, { kind: "quiet", icon: "move", label: "Swap", onClick: () => choose({ from: pair.to, to: pair.from }) }),
      /* @__PURE__ */ a3(SelectField, { label: "To", options, value: `${pair.to}`, onChange: (n2) => choose({ to: +n2 }) })
    ] }),
    /* @__PURE__ */ a3(Await, { loaded, children: result })
  ] });
}

// web/secret/version.tsx
function VersionView({ context, version }) {
  const { current } = context;
  if (version === void 0 || version === current.version) {
    return /* @__PURE__ */ a3(VersionCard, { context, shown: current }, current.version);
  }
  return /* @__PURE__ */ a3(OlderVersion, { context, version }, version);
}
function OlderVersion({ context, version }) {
  const loaded = useLoad(() => readSecret(context.secret, version), [version]);
  const reload = () => {
    loaded.reload();
    context.reload();
  };
  return /* @__PURE__ */ a3(Await, { loaded, children: (shown) => /* @__PURE__ */ a3(VersionCard, { context: { ...context, reload }, shown }) });
}
function VersionCard({ context, shown }) {
  const { data, version } = shown;
  const writer = context.history?.find((it) => it.version === version)?.created_by;
  const author = useAuthors([writer]);
  if (!data && !version) return /* @__PURE__ */ a3(NoValues, { context, shown });
  const title = /* @__PURE__ */ a3("span", { class: "row", children: [
    version ? `Version ${version}` : "Values",
    version && /* @__PURE__ */ a3(StateBadges, { shown, current: context.current.version }),
    shown.created_time && /* @__PURE__ */ a3("span", { class: "version-time", children: [
      "written ",
      /* @__PURE__ */ a3(Time, { at: shown.created_time }),
      writer && /* @__PURE__ */ a3($, { children: [
        " by ",
        author(writer)
      ] })
    ] })
  ] });
  return /* @__PURE__ */ a3(Card, { flush: true, title, actions: /* @__PURE__ */ a3(VersionTools, { context, shown }), children: data ? /* @__PURE__ */ a3(SecretValues, { data }) : /* @__PURE__ */ a3(NoValues, { context, shown }) });
}
function VersionTools({ context, shown: { data, version = 0 } }) {
  const [isSharing, setSharing] = s2(false);
  const { secret, current, rights } = context;
  const newest = current.version ?? 0;
  const step = (icon, label, target) => {
    const exists2 = target >= 1 && target <= newest;
    const href = exists2 ? secretLink(secret.mount, secret.path, { version: target }) : void 0;
    return /* @__PURE__ */ a3(Button, { kind: "quiet", icon, label, href, disabled: !exists2 });
  };
  return /* @__PURE__ */ a3($, { children: [
    data && version > 0 && /* @__PURE__ */ a3(RollbackButton, { context, version, kind: "quiet" }),
    data && rights.mayShare && /* @__PURE__ */ a3(Button, { kind: "quiet", icon: "link", onClick: () => setSharing(true), children: "Share" }),
    data && /* @__PURE__ */ a3(CopyButton, { text: JSON.stringify(data, null, 2), what: "all as JSON" }),
    newest > 1 && step("back", "Older version", version - 1),
    newest > 1 && step("next", "Newer version", version + 1),
    data && isSharing && /* @__PURE__ */ a3(ShareDialog, { data, onClose: () => setSharing(false) })
  ] });
}
function NoValues({ context, shown: { state, version } }) {
  const { put, patch } = waysToWrite(context.secret, context.rights, context.current);
  if (state === "unreadable") {
    return /* @__PURE__ */ a3(Empty, { icon: "lock", title: "Your token cannot read the values", children: put || patch ? "You can still write new values." : "Ask for a policy that permits reading, or use another token." });
  }
  if (!version) {
    return /* @__PURE__ */ a3(Empty, { icon: "key", title: "No values at this path", children: put ? "Check the path, or write the first values." : "Check the path and the namespace." });
  }
  if (state === "deleted") {
    const undelete = /* @__PURE__ */ a3(VersionButton, { context, action: "undelete", version });
    return /* @__PURE__ */ a3(Empty, { icon: "trash", title: "This version is deleted", actions: undelete, children: "Its values are still stored, and can be undeleted." });
  }
  return /* @__PURE__ */ a3(Empty, { icon: "trash", title: state === "destroyed" ? "This version is destroyed" : "This version does not exist", children: [
    "Its values cannot be restored. Open another version",
    put && ", or write new values",
    "."
  ] });
}

// web/secret/view.tsx
var TABS = ["Values", "Versions", "Compare", "Metadata"];
function viewOf({ mount }, query, newest = 1) {
  const text2 = (name) => mount.version === 2 && query.get(name) || "";
  const number = (name) => /^[1-9]\d{0,14}$/.test(text2(name)) ? +text2(name) : void 0;
  const to = number("to") ?? Math.max(newest, 1);
  return {
    tab: TABS.find((tab) => tab.toLowerCase() === text2("tab")) ?? "Values",
    version: number("version"),
    pair: { from: number("from") ?? Math.max(to - 1, 1), to }
  };
}
function commandOf4(secret, { tab, version, pair }) {
  const get = (number) => command("kv get", number !== void 0 && `-version=${number}`, fullPath(secret));
  if (tab === "Compare") return `diff <(${get(pair.from)}) <(${get(pair.to)})`;
  return tab === "Values" ? get(version) : command("kv metadata get", fullPath(secret));
}
function ViewPage({ secret }) {
  const rights = useRights2(secret);
  const loaded = useLoad(() => Promise.all([readSecret(secret), findMetadata(secret)]), [fullPath(secret)]);
  const [current, metadata] = loaded.data ?? [];
  const view = viewOf(secret, useRoute().query, current?.version);
  const context = current && { secret, rights, current, history: metadata?.history, reload: loaded.reload };
  const actions = context && /* @__PURE__ */ a3(SecretActions, { context, hasMetadata: metadata !== void 0 });
  return /* @__PURE__ */ a3(Layout, { secret, actions, command: commandOf4(secret, view), children: /* @__PURE__ */ a3(Await, { loaded, children: () => context && /* @__PURE__ */ a3(Content2, { context, metadata, view }) }) });
}
function Content2({ context, metadata, view }) {
  const { secret, current } = context;
  const mayCompare = current.state !== "unreadable" && (current.version ?? 0) > 1;
  const tabs = TABS.filter((tab) => tab === "Values" || (tab === "Compare" ? mayCompare : metadata)).map((label) => ({
    label,
    href: secretLink(secret.mount, secret.path, { tab: label === "Values" ? void 0 : label.toLowerCase() })
  }));
  return /* @__PURE__ */ a3($, { children: [
    (tabs.length > 1 || view.tab !== "Values") && /* @__PURE__ */ a3(Tabs, { tabs, current: view.tab }),
    view.tab === "Values" && /* @__PURE__ */ a3(VersionView, { context, version: view.version }),
    view.tab === "Compare" && /* @__PURE__ */ a3(Comparison, { context, pair: view.pair, history: metadata?.history }),
    view.tab === "Versions" && metadata && /* @__PURE__ */ a3(Versions, { context, history: metadata.history }),
    view.tab === "Metadata" && metadata && /* @__PURE__ */ a3(MetadataView, { context, metadata }),
    (view.tab === "Versions" || view.tab === "Metadata") && !metadata && /* @__PURE__ */ a3(Empty, { icon: "lock", title: "No metadata to show", children: "The secret does not exist, or your token cannot read its metadata." })
  ] });
}
function SecretActions({ context, hasMetadata }) {
  const [isMoving, setMoving] = s2(false);
  const { secret, rights, current } = context;
  const { mount, path } = secret;
  const { put, patch } = waysToWrite(secret, rights, current);
  const isReadable = current.state !== "unreadable";
  const mayCopy = !mount.isCubbyhole && isReadable && (mount.version === 2 ? hasMetadata : current.state === "live");
  const mayMove = rights.may("delete", mount.version === 2 ? "metadata" : "data");
  return /* @__PURE__ */ a3($, { children: [
    (put || patch) && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "edit", href: secretLink(mount, path, { edit: 1 }), children: current.data ? "Edit" : "Write values" }),
    put && isReadable && /* @__PURE__ */ a3(Button, { href: secretLink(mount, path, { import: 1 }), children: "Import" }),
    mayCopy && /* @__PURE__ */ a3(Button, { onClick: () => setMoving(true), children: mayMove ? "Move or copy" : "Copy to…" }),
    (current.state !== "missing" || hasMetadata) && /* @__PURE__ */ a3(DeleteButton, { context }, current.state),
    isMoving && /* @__PURE__ */ a3(MoveDialog, { mount, path, onClose: () => setMoving(false) })
  ] });
}

// web/secret/create.tsx
function NewSecretPage({ mount, folder }) {
  const [name, setName] = s2("");
  const [problem, setProblem] = useResult([name]);
  const [isAsking, setAsking] = s2(false);
  const state = useDraft2(() => ({ rows: rowsOf2({}) }));
  const path = folder + name;
  const [created, setCreated] = s2();
  const own = created?.path === path ? created.base : void 0;
  const finish = useFinish([name, state.draft]);
  useUnsaved(name !== "" || !isSame(state.checked.data, {}));
  const create2 = async (base) => {
    const data = state.validate();
    setProblem(pathProblem(name));
    if (!data || pathProblem(name)) return;
    if (isSame(data, {})) throw new Error("Enter at least one key.");
    const outcome = await save2({ mount, path }, { base, data });
    if ("saved" in outcome) {
      if (finish(outcome.saved, secretLink(mount, path))) return;
      setCreated({ path, base: { state: "live", data, version: outcome.version } });
    } else if (mount.version === 1 && outcome.theirs.state === "unreadable") setAsking(true);
    else setProblem("A secret with this name already exists. Choose another name.");
  };
  const action = useAction(() => create2(own ?? { state: "missing", version: 0 }));
  const line = command("kv put", mount.version === 2 && "-cas=0", mount.path + folder + (name || "NAME"), "@data.json");
  return /* @__PURE__ */ a3(Page, { title: "New secret", trail: crumbsOf(mount, `${folder}new`), command: line, children: [
    /* @__PURE__ */ a3(
      Form,
      {
        action,
        submit: own ? "Save secret" : "Create secret",
        actions: /* @__PURE__ */ a3(Button, { href: secretLink(mount, folder), children: "Cancel" }),
        children: [
          /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(
            TextField,
            {
              label: "Name",
              help: "A slash creates a folder, as in team/database.",
              error: problem,
              value: name,
              onChange: setName
            }
          ) }),
          /* @__PURE__ */ a3(Editor3, { state })
        ]
      }
    ),
    isAsking && /* @__PURE__ */ a3(
      ConfirmDialog,
      {
        title: "Write without checking?",
        verb: "Write",
        onConfirm: () => create2({ state: "unreadable" }),
        onClose: () => setAsking(false),
        children: "Your token cannot read this path. If a secret exists there, your values replace it permanently."
      }
    )
  ] });
}

// web/secret/index.tsx
function SecretPage({ mount, path }) {
  const { query } = useRoute();
  const secret = { mount, path };
  if (!query.has("edit")) return /* @__PURE__ */ a3(ViewPage, { secret });
  const isMetadata = mount.version === 2 && query.get("tab") === "metadata";
  return isMetadata ? /* @__PURE__ */ a3(MetadataEditPage, { secret }) : /* @__PURE__ */ a3(EditPage2, { secret });
}

// web/secrets/listing.ts
async function nextNames({ reach, path }, { kind, after, size: size2, signal }) {
  const request2 = async (paging) => {
    const query = { list: void 0, [kind]: "true", ...paging };
    return (await api.list(apiPath(reach.mount, "metadata", path), { query, signal })).keys;
  };
  if (reach.mount.version === 1) {
    const all = await request2({});
    const at = all.indexOf(after);
    return { names: at < 0 ? all.filter((name) => name > after) : all.slice(at + 1), mayContinue: false };
  }
  const allowed2 = pageLimit(reach, path);
  const names2 = await request2({ after, limit: Math.min(size2, allowed2) });
  if (names2.length >= Math.min(size2, allowed2)) return { names: names2, mayContinue: true };
  if (reach.isRoot) return { names: names2, mayContinue: false };
  const rest = await request2({ after: names2.at(-1) ?? after, limit: "max" });
  return { names: names2.concat(rest), mayContinue: rest.length > 0 && allowed2 < Infinity };
}
async function loadFolder(place, after, size2, signal) {
  const hinted = () => ({ ...hintsIn(place.reach, place.path), hasMore: false });
  if (!mayTry(place.reach, "list", place.path)) return hinted();
  try {
    let names2 = [];
    for (let mayContinue = true; mayContinue && names2.length <= size2; ) {
      const page = await nextNames(place, { kind: "list", after: names2.at(-1) ?? after, size: size2 + 1, signal });
      names2 = names2.concat(page.names);
      mayContinue = page.mayContinue;
    }
    return { names: names2.slice(0, size2), hasMore: names2.length > size2 };
  } catch (error) {
    if (isForbidden(error)) return hinted();
    throw error;
  }
}

// web/secrets/collect.ts
var PAGES_MAX = 300;
var PATHS_MAX = 5e5;
var PAGE_SIZE4 = 5e4;
var CONCURRENT_FOLDERS = 4;
var Collector = class {
  constructor(queue, signal) {
    this.queue = queue;
    this.signal = signal;
  }
  queue;
  signal;
  found = { paths: [], denied: [], failed: [], isCut: false };
  #pages = 0;
  async visit(place) {
    const { reach, path } = place;
    for (const kind of ["scan", "list"]) {
      try {
        if (mayTry(reach, kind, path)) return await this.#read(place, kind);
      } catch (error) {
        if (isForbidden(error)) continue;
        if (hasStatus(error, 0, 503)) throw error;
        return void this.found.failed.push(`${visible(reach.mount.path + path)}: ${messageOf(error)}`);
      }
    }
    const { names: names2, patterns } = hintsIn(reach, path);
    this.#add(place, names2);
    if (patterns.length > 0 || !reach.rules) this.found.denied.push(reach.mount.path + path);
  }
  async #read(place, kind) {
    let after = "";
    while (this.#pages++ < PAGES_MAX && this.found.paths.length < PATHS_MAX) {
      const { names: names2, mayContinue } = await nextNames(place, { kind, after, size: PAGE_SIZE4, signal: this.signal });
      this.#add(place, names2);
      if (!mayContinue) return;
      after = names2.at(-1) ?? after;
    }
    this.found.isCut = true;
  }
  #add({ reach, path }, names2) {
    for (const name of names2) {
      if (isFolder(name)) this.queue.push({ reach, path: path + name });
      else this.found.paths.push(reach.mount.path + path + name);
    }
  }
};
async function collect(folders, signal) {
  const collector = new Collector([...folders], signal);
  const { queue, found } = collector;
  while (queue.length > 0 && !found.isCut) {
    await Promise.all(queue.splice(0, CONCURRENT_FOLDERS).map((place) => collector.visit(place)));
  }
  return { ...found, paths: [...new Set(found.paths)].sort() };
}

// web/secrets/search.tsx
var GAPS_SHOWN_MAX = 3;
function useSearchText() {
  return useRoute().query.get("q")?.trim() ?? "";
}
function SearchBox({ label }) {
  const { path, query } = useRoute();
  const change = (q) => go(link(`secrets/${path}`, { q }), { replace: query.has("q") });
  return /* @__PURE__ */ a3("div", { class: "secret-search", children: [
    /* @__PURE__ */ a3(Icon, { name: "search" }),
    /* @__PURE__ */ a3(SearchField, { label, value: query.get("q") ?? "", onChange: change })
  ] });
}
function SearchResults({ folders }) {
  const loaded = useLoad((signal) => collect(folders, signal), [folders]);
  return /* @__PURE__ */ a3(Await, { loaded, children: (collection) => /* @__PURE__ */ a3(Matches, { collection }) });
}
function fold2(text2) {
  return text2.normalize().toLowerCase();
}
function Matches({ collection }) {
  const text2 = useSearchText();
  const { paths } = collection;
  const folded = A2(() => paths.map(fold2), [paths]);
  const matches3 = A2(() => {
    const words = fold2(text2).split(/\s+/);
    return paths.filter((_3, at) => words.every((word) => folded[at]?.includes(word)));
  }, [paths, folded, text2]);
  const widen = useRoute().path !== "" && /* @__PURE__ */ a3(Button, { href: link("secrets", { q: text2 }), children: "Search all mounts" });
  const title = /* @__PURE__ */ a3("span", { role: "status", children: `${matches3.length.toLocaleString("en")} of ${count(paths.length, "secret")}` });
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Gaps, { collection }),
    /* @__PURE__ */ a3(Card, { flush: true, title, actions: widen, children: matches3.length === 0 ? /* @__PURE__ */ a3(Empty, { icon: "search", title: "No path matches", children: "Try fewer words. The search reads paths, not keys or values." }) : /* @__PURE__ */ a3(
      Table,
      {
        label: "Matches",
        rows: matches3,
        rowKey: (path) => path,
        columns: [
          {
            title: "Path",
            cell: (path) => /* @__PURE__ */ a3("a", { href: link(`secrets/${path}`), children: /* @__PURE__ */ a3(Name, { children: path }) })
          }
        ]
      },
      text2
    ) })
  ] });
}
function Gaps({ collection: { denied, failed, isCut } }) {
  const gaps = [...denied.map((folder) => `You cannot list ${visible(folder)}`), ...failed];
  if (gaps.length === 0 && !isCut) return null;
  return /* @__PURE__ */ a3(Notice, { tone: "warning", title: "The result may be incomplete", children: [
    isCut && /* @__PURE__ */ a3("p", { children: "There are too many paths to search. Search within a folder, or ask for the scan capability." }),
    gaps.slice(0, GAPS_SHOWN_MAX).map((gap) => /* @__PURE__ */ a3("p", { children: /* @__PURE__ */ a3(Prose, { children: gap }) }, gap)),
    gaps.length > GAPS_SHOWN_MAX && /* @__PURE__ */ a3("p", { children: [
      "The search also left out ",
      count(gaps.length - GAPS_SHOWN_MAX, "more folder"),
      "."
    ] })
  ] });
}

// web/secrets/tree.tsx
var BRANCH_SIZE = 20;
function TreeNode({ place, label, startsOpen = false, children }) {
  const hasChildren = isFolder(place.path);
  const [isOpen, setOpen] = s2(startsOpen && hasChildren);
  return /* @__PURE__ */ a3("li", { children: [
    /* @__PURE__ */ a3("div", { class: "tree-row", children: [
      hasChildren && /* @__PURE__ */ a3(
        "button",
        {
          type: "button",
          class: "button quiet square",
          "aria-label": `Contents of ${visible(label)}`,
          "aria-expanded": isOpen,
          onClick: () => setOpen(!isOpen),
          children: /* @__PURE__ */ a3(Icon, { name: isOpen ? "down" : "next" })
        }
      ),
      /* @__PURE__ */ a3("a", { href: secretLink(place.reach.mount, place.path), children: [
        /* @__PURE__ */ a3(Icon, { name: hasChildren ? "folder" : "key" }),
        /* @__PURE__ */ a3(Name, { children: label })
      ] }),
      children
    ] }),
    isOpen && /* @__PURE__ */ a3(Branch, { place })
  ] });
}
function TreeLevel({ place: { reach, path }, names: names2 }) {
  return /* @__PURE__ */ a3("ul", { class: "tree", children: names2.map((name) => /* @__PURE__ */ a3(TreeNode, { place: { reach, path: path + name }, label: name }, name)) });
}
function Branch({ place }) {
  const loaded = useLoad((signal) => loadFolder(place, "", BRANCH_SIZE, signal), [place]);
  return /* @__PURE__ */ a3("div", { class: "tree-branch", children: /* @__PURE__ */ a3(Await, { loaded, children: (page) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(TreeLevel, { place, names: page.names }),
    /* @__PURE__ */ a3(BranchNote, { place, page })
  ] }) }) });
}
function BranchNote({ place, page: { names: names2, hasMore, patterns } }) {
  const note = (text2, action) => /* @__PURE__ */ a3("p", { class: "tree-note", children: [
    text2,
    " ",
    /* @__PURE__ */ a3("a", { href: secretLink(place.reach.mount, place.path), children: action })
  ] });
  if (hasMore) return note("Not all entries are shown.", "Open the folder");
  if (patterns && (patterns.length > 0 || names2.length === 0))
    return note("You cannot list this folder.", "Enter a name");
  return names2.length === 0 ? note("No secrets yet.", "Open the folder") : null;
}

// web/secrets/folder.tsx
var PAGE_SIZE5 = 100;
function FolderPage({ place }) {
  const { reach, path } = place;
  const { mount } = reach;
  const after = useRoute().query.get("after") ?? "";
  const isSearch = useSearchText() !== "";
  const loaded = useLoad((signal) => loadFolder(place, after, PAGE_SIZE5, signal), [place, after]);
  const [isMoving, setMoving] = s2(false);
  const probe = apiPath(mount, "data", `${path}*`);
  const can = useCan([probe]);
  const mayCreate = can(probe, "create") || mayCreateSome(reach, path);
  const isListed = loaded.data?.patterns === void 0 && Boolean(loaded.data?.names.length);
  const actions = /* @__PURE__ */ a3($, { children: [
    isListed && !mount.isCubbyhole && can(probe, "read") && /* @__PURE__ */ a3(Button, { onClick: () => setMoving(true), children: "Move or copy" }),
    isListed && /* @__PURE__ */ a3(Button, { href: secretLink(mount, path, { compare: 1 }), children: "Compare" }),
    mayCreate && /* @__PURE__ */ a3(Button, { href: secretLink(mount, path, { import: 1 }), children: "Import .env" }),
    mayCreate && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: secretLink(mount, path, { new: 1 }), children: "New secret" })
  ] });
  const closeDialog = () => {
    setMoving(false);
    loaded.reload();
  };
  return /* @__PURE__ */ a3(
    Page,
    {
      title: path === "" ? mount.path : path.slice(folderOf(path).length),
      trail: crumbsOf(mount, path),
      intro: mount.isCubbyhole && "Only this token can read these secrets. They are deleted when the token expires or is revoked, such as at logout.",
      actions,
      command: command(isSearch && mayTry(reach, "scan", path) ? "kv scan" : "kv list", mount.path + path),
      children: [
        /* @__PURE__ */ a3(SearchBox, { label: "Search in this folder and below" }),
        isSearch ? /* @__PURE__ */ a3(SearchResults, { folders: [place] }) : /* @__PURE__ */ a3($, { children: [
          (after !== "" || loaded.data?.hasMore) && /* @__PURE__ */ a3(Pager, { place, after, page: loaded.data }),
          /* @__PURE__ */ a3(Await, { loaded, children: (page) => /* @__PURE__ */ a3(Names, { place, page, after, mayCreate }) })
        ] }),
        isMoving && /* @__PURE__ */ a3(MoveDialog, { mount, path, onClose: closeDialog })
      ]
    }
  );
}
function Names(props) {
  const { place, page, after, mayCreate } = props;
  const { names: names2, patterns } = page;
  const list2 = names2.length > 0 && /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(TreeLevel, { place, names: names2 }) });
  if (list2 || patterns) {
    return /* @__PURE__ */ a3($, { children: [
      list2,
      patterns && (patterns.length > 0 || !list2) && /* @__PURE__ */ a3(OpenByName, { place, patterns })
    ] });
  }
  if (after !== "")
    return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Empty, { icon: "folder", title: "No more names", children: "Go back to an earlier page." }) });
  return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Empty, { icon: "folder", title: "No secrets here yet", children: mayCreate ? "Create a secret, or import a .env file." : "Your policies do not let you create one here." }) });
}
function Pager({ place, after, page }) {
  const earlier = _2(/* @__PURE__ */ new Map());
  const [start, setStart] = s2("");
  const show2 = (next) => openSecret(place.reach.mount, place.path, { after: next });
  const forward = (next) => {
    if (next === void 0 || next === after) return;
    earlier.current.set(next, after);
    show2(next);
  };
  const jump = (event) => {
    event.preventDefault();
    forward(start);
  };
  return /* @__PURE__ */ a3("div", { class: "folder-pager", children: [
    /* @__PURE__ */ a3("form", { class: "row", onSubmit: jump, children: [
      /* @__PURE__ */ a3(
        "input",
        {
          ...PRIVATE_INPUT,
          "aria-label": "Show names after",
          placeholder: "Show names after…",
          value: start,
          onInput: (event) => setStart(event.currentTarget.value)
        }
      ),
      /* @__PURE__ */ a3(Button, { submit: true, children: "Go" })
    ] }),
    /* @__PURE__ */ a3(
      Button,
      {
        icon: "back",
        label: "Previous page",
        disabled: after === "",
        onClick: () => show2(earlier.current.get(after))
      }
    ),
    /* @__PURE__ */ a3(
      Button,
      {
        icon: "next",
        label: "Next page",
        disabled: page?.hasMore === false,
        onClick: () => forward(page?.names.at(-1))
      }
    )
  ] });
}
function OpenByName({ place, patterns }) {
  const [name, setName] = s2("");
  const [problem, setProblem] = s2();
  const open2 = (event) => {
    event.preventDefault();
    const found = pathProblem(name.replace(/\/$/, ""));
    setProblem(found);
    if (!found) openSecret(place.reach.mount, place.path + name);
  };
  const allowed2 = patterns.map(visible).join(", ");
  const help = allowed2 && `Your policies allow ${allowed2} here.${allowed2.includes("+") ? " A + matches one path segment." : ""}`;
  return /* @__PURE__ */ a3(Card, { title: "You cannot list this folder", children: /* @__PURE__ */ a3("form", { class: "stack", onSubmit: open2, children: [
    /* @__PURE__ */ a3(TextField, { label: "Secret name", help, error: problem, value: name, onChange: setName }),
    /* @__PURE__ */ a3("div", { class: "row", children: /* @__PURE__ */ a3(Button, { submit: true, children: "Open" }) })
  ] }) });
}

// web/secrets/home.tsx
var EXPANDED_MAX = 3;
function describeMount(mount) {
  return mount.isCubbyhole ? "Only for this token" : `KV ${mount.version}`;
}
function commandOf5(first, isSearch) {
  if (!first) return command("read", "sys/internal/ui/mounts");
  const { reach, path } = first;
  if (isSearch && mayTry(reach, "scan", path)) return command("kv scan", reach.mount.path + path);
  if (mayTry(reach, "list", path)) return command("kv list", reach.mount.path + path);
  return command("read", "sys/internal/ui/resultant-acl");
}
function HomePage({ reaches }) {
  const isSearch = useSearchText() !== "";
  const usable = reaches.filter(({ rules: rules2 }) => rules2?.length !== 0);
  const starts = usable.flatMap((reach) => startingPoints(reach).map((path) => ({ reach, path })));
  const shared = starts.filter(({ reach }) => !reach.mount.isCubbyhole);
  return /* @__PURE__ */ a3(Page, { title: "Secrets", command: commandOf5(starts[0], isSearch), children: [
    starts.length > 0 && /* @__PURE__ */ a3(SearchBox, { label: "Search all secrets" }),
    isSearch && /* @__PURE__ */ a3(SearchResults, { folders: usable.map((reach) => ({ reach, path: "" })) }),
    !isSearch && shared.length === 0 && /* @__PURE__ */ a3(NoMounts, {}),
    !isSearch && starts.length > 0 && /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3("ul", { class: "tree tree-roots", children: starts.map((place) => {
      const { mount } = place.reach;
      const label = mount.path + place.path;
      const startsOpen = !mount.isCubbyhole && shared.length <= EXPANDED_MAX;
      return /* @__PURE__ */ a3(TreeNode, { place, label, startsOpen, children: [
        /* @__PURE__ */ a3("span", { class: "tree-description", children: !mount.isCubbyhole && /* @__PURE__ */ a3(Prose, { children: mount.description }) }),
        /* @__PURE__ */ a3(Badge, { children: describeMount(mount) })
      ] }, label);
    }) }) })
  ] });
}
function NoMounts() {
  const can = useCan(["sys/mounts/secret"]);
  if (!can.isKnown) return null;
  if (!can("sys/mounts/secret", "update")) {
    return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Empty, { icon: "lock", title: "No secrets available", children: "Your policies do not grant access to a KV secrets engine in this namespace. Ask an administrator for access." }) });
  }
  const enable = /* @__PURE__ */ a3(Button, { kind: "primary", href: link("engines"), children: "Open secrets engines" });
  return /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Empty, { icon: "key", title: "No KV secrets engine yet", actions: enable, children: "Enable the KV secrets engine to store passwords, keys and settings." }) });
}

// web/secrets/dotenv.ts
var JSON_COMMENT = "# type: json";
var QUOTES = ["'", '"'];
var BLANK = /[^\P{White_Space}\n]|[\ufeff\u200b]/u;
var NAME = /^[\p{Alphabetic}\p{N}_.-]+$/u;
var ESCAPES = /* @__PURE__ */ new Map([
  ["n", "\n"],
  ["r", "\r"],
  ["t", "	"],
  ['"', '"'],
  ["\\", "\\"],
  ["$", "$"],
  ["`", "`"],
  ["\n", ""]
]);
var DOUBTS = [
  [/[ \t;]\w+=/, "takes the rest of the line as its value; write one variable per line, or quote the value"],
  [/[;\\]\s*$/, "ends in a semicolon or backslash, which is stored as part of the value"],
  [/^\s*=/, "begins with a second equals sign, which is stored as part of the value"],
  [/^\s*[“„‘]/, "begins with a typographic quote, which is stored as part of the value"]
];
function parseDotenv(file) {
  if (file.includes("\0")) throw new Error("The file contains NUL bytes. Save it as UTF-8.");
  let rest = file.includes("\n") ? file.replaceAll("\r\n", "\n") : file.replaceAll("\r", "\n");
  const variables = { data: /* @__PURE__ */ new Map(), warnings: [] };
  for (let line = 1; rest !== ""; ) {
    const before = rest;
    try {
      rest = readEntry(variables, rest, line);
    } catch (error) {
      throw new Error(`Line ${line}: ${error.message}.`);
    }
    line += before.slice(0, before.length - rest.length).split("\n").length - 1;
  }
  return variables;
}
function readEntry({ data, warnings }, text2, line) {
  const [first, after] = firstLine(text2);
  const start = trim(first);
  if (start === "" || start.startsWith("#") || data.has(withoutPrefix(start))) return after;
  const equals = first.indexOf("=");
  if (equals < 0) throw new Error("expected NAME=value; a value with several lines needs quotes");
  const name = withoutPrefix(trim(first.slice(0, equals)));
  if (!NAME.test(name)) {
    throw new Error('a name before "=" may have only letters, digits, "_", "." and "-"');
  }
  const right = text2.slice(equals + 1);
  const opening = trimStart(right).charAt(0);
  const found = QUOTES.includes(opening) ? quoted(trimStart(right)) : unquoted(right);
  const warn = (note) => warnings.push(`Line ${line}: ${name} ${note}.`);
  const written = trim(right.slice(0, right.length - found.rest.length).replace(/\n$/, ""));
  if (hasExpansion(written.slice(0, written.length - found.comment.length))) {
    warn("is stored as it is written; variables and commands are not expanded");
  }
  if (!QUOTES.includes(opening)) {
    const bare3 = first.slice(equals + 1).split(/[ \t]#/)[0] ?? "";
    for (const [pattern, note] of DOUBTS) if (pattern.test(bare3)) warn(note);
  }
  const value = found.comment === JSON_COMMENT ? asJson(name, found.text) : found.text;
  const earlier = data.get(name);
  if (earlier !== void 0 && JSON.stringify(earlier) !== JSON.stringify(value)) {
    warn("is set again; the last value is used");
  }
  data.set(name, value);
  return found.rest;
}
function hasExpansion(written) {
  let quote2 = "";
  for (let at = 0; at < written.length; at += 1) {
    const character = written.charAt(at);
    if (character === quote2) quote2 = "";
    else if (quote2 === "'") continue;
    else if (quote2 === "" && QUOTES.includes(character) && QUOTES.includes(written.charAt(0))) quote2 = character;
    else if (character === "\\") at += 1;
    else if (character === "`" || character === "$" && /[\w{('$]/.test(written.charAt(at + 1))) return true;
  }
  return false;
}
function asJson(name, text2) {
  try {
    return parseJson(text2);
  } catch {
    throw new Error(`${name} is not JSON; remove the comment "${JSON_COMMENT}"`);
  }
}
function trimStart(text2) {
  let start = 0;
  while (BLANK.test(text2.charAt(start))) start += 1;
  return text2.slice(start);
}
function trim(text2) {
  let end = text2.length;
  while (BLANK.test(text2.charAt(end - 1))) end -= 1;
  return trimStart(text2.slice(0, end));
}
function firstLine(text2) {
  const end = text2.indexOf("\n");
  return end < 0 ? [text2, ""] : [text2.slice(0, end), text2.slice(end + 1)];
}
function withoutPrefix(name) {
  const word = ["export", "declare -x"].find((it) => name.startsWith(it) && BLANK.test(name.charAt(it.length)));
  return word ? trimStart(name.slice(word.length)) : name;
}
function unquoted(text2) {
  const [line, rest] = firstLine(text2);
  const blank = line.search(/[ \t]#/);
  const end = blank < 0 ? line.length : blank;
  return { text: trim(line.slice(0, end)), comment: trim(line.slice(end)), rest };
}
function quoted(text2) {
  let [value, at] = ["", 0];
  while (QUOTES.includes(text2.charAt(at)) || text2.startsWith("\\'", at)) {
    const quote2 = text2.charAt(at++);
    if (quote2 === "\\") {
      value += text2.charAt(at++);
      continue;
    }
    for (let next = text2.charAt(at++); next !== quote2; next = text2.charAt(at++)) {
      if (next === "") throw new Error(`the quote ${quote2} is not closed`);
      const escaped = next === "\\" && quote2 === '"' ? text2.charAt(at++) : void 0;
      value += escaped === void 0 ? next : ESCAPES.get(escaped) ?? next + escaped;
    }
  }
  const [line, rest] = firstLine(text2.slice(at));
  const comment = trim(line);
  if (comment !== "" && comment !== ";" && !comment.startsWith("#")) {
    throw new Error("text follows the closing quote; write one variable per line, or use the other kind of quotes");
  }
  return { text: value, comment, rest };
}

// web/secrets/stored.ts
async function readStored(mount, path, namespace2) {
  try {
    const target = apiPath(mount, "data", path);
    if (mount.version === 1) return { data: await api.read(target, { namespace: namespace2 }), version: 0, isReadable: true };
    const { data, metadata } = await api.read(target, { namespace: namespace2 });
    return { data: data ?? void 0, version: metadata.version, isReadable: true };
  } catch (error) {
    if (isForbidden(error)) return { version: 0, isReadable: false };
    if (!hasStatus(error, 404)) throw error;
    const body = error.body;
    return { version: body?.data?.metadata.version ?? 0, isReadable: true };
  }
}
function isSame2(one, other) {
  const sorted2 = (_key, value) => isObject(value) ? Object.fromEntries(Object.entries(value).sort(([a4], [b2]) => a4 < b2 ? -1 : 1)) : value;
  return JSON.stringify(one, sorted2) === JSON.stringify(other, sorted2);
}
function changesOf2(stored, variables, replaces2) {
  const before = new Map(Object.entries(stored.data ?? {}));
  const given = [...variables].map(([key, value]) => {
    if (!before.has(key)) return { key, value, kind: "Added" };
    return { key, value, kind: isSame2(before.get(key), value) ? "Unchanged" : "Changed" };
  });
  const removed = replaces2 ? [...before].filter(([key]) => !variables.has(key)) : [];
  return [...removed.map(([key, value]) => ({ key, value, kind: "Removed" })), ...given];
}
async function writeVariables({ mount, path, namespace: namespace2, stored }, variables, replaces2) {
  const data = Object.fromEntries([...Object.entries(!replaces2 && stored.data || {}), ...variables]);
  const target = apiPath(mount, "data", path);
  const latest2 = await readStored(mount, path, namespace2);
  if (!isSame2(latest2, stored)) return latest2;
  if (mount.version === 1) return void await api.write(target, data, { namespace: namespace2 });
  try {
    const options = stored.isReadable || !replaces2 ? { cas: stored.version } : {};
    return void await api.write(target, { data, options }, { namespace: namespace2 });
  } catch (error) {
    const current = hasStatus(error, 400) ? await readStored(mount, path, namespace2) : stored;
    if (current.version === stored.version) throw error;
    return current;
  }
}

// web/secrets/text.ts
function decodeText(bytes) {
  const mark = (bytes[0] ?? 0) << 8 | (bytes[1] ?? 0);
  const encoding = mark === 65534 ? "utf-16le" : mark === 65279 ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const [valid = ""] = new TextDecoder(encoding).decode(bytes).split("�", 1);
    const name = encoding === "utf-8" ? "UTF-8" : "UTF-16";
    throw new Error(`Line ${valid.split("\n").length} is not valid ${name} text. Save the file as UTF-8.`);
  }
}

// web/secrets/import.tsx
var FILE_BYTES_MAX2 = 32 << 20;
var WARNINGS_SHOWN_MAX = 10;
var TONES2 = { Added: "good", Changed: "warning", Removed: "bad", Unchanged: void 0 };
async function readVariables(source) {
  if (source instanceof File && source.size > FILE_BYTES_MAX2) throw new Error("The file is larger than 32 MiB.");
  const text2 = source instanceof File ? decodeText(new Uint8Array(await source.arrayBuffer())) : source;
  if (text2.trimStart().startsWith("{")) throw new Error("This is JSON. Paste it into the JSON editor of the secret.");
  const variables = parseDotenv(text2);
  if (variables.data.size === 0)
    throw new Error("There are no variables. Choose a file, or paste lines such as NAME=value.");
  return variables;
}
function ImportPage({ mount, path }) {
  const [name, setName] = s2("");
  const [file, setFile] = s2();
  const [text2, setText] = s2("");
  const [replaces2, setReplaces] = s2(false);
  const [plan, setPlan] = s2();
  useUnsaved(text2 !== "");
  const target = plan?.path ?? path + name;
  const preview = useAction(async () => {
    const problem = pathProblem(isFolder(path) ? name : path);
    if (problem) throw new Error(problem);
    const { namespace: namespace2 } = route.value;
    const variables = await readVariables(file ?? text2);
    setReplaces(false);
    setPlan({ mount, path: target, namespace: namespace2, variables, stored: await readStored(mount, target, namespace2) });
  });
  const flag = replaces2 ? "-overwrite" : plan?.stored.data && "-merge";
  const shown = mount.path + (isFolder(target) ? `${target}NAME` : target);
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "Import a .env file",
      trail: [...crumbsOf(mount, path), { label: nameOf2(mount.path + path), href: secretLink(mount, path) }],
      command: command("kv import", "-type=env", flag, shown, file?.name ?? ".env"),
      children: plan ? /* @__PURE__ */ a3(Preview, { plan, setPlan, replaces: replaces2, setReplaces }) : /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3(Form, { action: preview, submit: "Preview", actions: /* @__PURE__ */ a3(Button, { href: secretLink(mount, path), children: "Cancel" }), children: [
        isFolder(path) && /* @__PURE__ */ a3(
          TextField,
          {
            label: "Secret name",
            help: "A new or an existing secret.",
            value: name,
            onChange: setName,
            required: true
          }
        ),
        /* @__PURE__ */ a3(FileField2, { file, onChange: setFile }),
        !file && /* @__PURE__ */ a3(
          TextField,
          {
            label: "Or paste the contents",
            rows: 8,
            placeholder: "NAME=value",
            value: text2,
            onChange: setText
          }
        )
      ] }) })
    }
  );
}
function FileField2({ file, onChange }) {
  return /* @__PURE__ */ a3(Field, { label: "File", children: (control) => file ? /* @__PURE__ */ a3("div", { class: "row", children: [
    /* @__PURE__ */ a3(Name, { children: file.name }),
    /* @__PURE__ */ a3(Button, { onClick: () => onChange(), children: "Choose another" })
  ] }) : /* @__PURE__ */ a3("input", { ...control, type: "file", onChange: (event) => onChange(event.currentTarget.files?.[0]) }) });
}
function Preview({ plan, setPlan, replaces: replaces2, setReplaces }) {
  const { mount, path, stored, variables } = plan;
  const changes2 = changesOf2(stored, variables.data, replaces2);
  const action = useAction(async () => {
    const origin = route.value;
    const newer = await writeVariables(plan, variables.data, replaces2);
    if (newer) {
      setPlan({ ...plan, stored: newer });
      throw new Error(
        "The secret has changed since you opened it, so nothing was written. Check the new preview, and import again."
      );
    }
    toast(`Imported ${count(variables.data.size, "variable")}`);
    if (route.value === origin) openSecret(mount, path);
  });
  useUnsaved(action.isBusy);
  const isNeeded = changes2.some(({ kind }) => kind !== "Unchanged");
  const needsConsent = !stored.isReadable && mount.version === 1 && !replaces2;
  const back = /* @__PURE__ */ a3(Button, { onClick: () => setPlan(), children: "Back" });
  return /* @__PURE__ */ a3(Form, { action, submit: "Import", disabled: !isNeeded || needsConsent, actions: back, children: [
    /* @__PURE__ */ a3(Warnings2, { warnings: variables.warnings }),
    stored.data && /* @__PURE__ */ a3(
      SelectField,
      {
        label: "The secret exists",
        help: mount.version === 2 ? "The current data is kept as an older version." : "This mount does not keep older versions.",
        value: replaces2 ? "replace" : "merge",
        onChange: (mode) => setReplaces(mode === "replace"),
        options: [
          ["merge", "Keep keys that are not in the file"],
          ["replace", "Remove keys that are not in the file"]
        ]
      }
    ),
    !stored.isReadable && /* @__PURE__ */ a3(
      CheckField,
      {
        label: "Replace the secret if it exists",
        help: "You cannot read it, so the preview shows only the file.",
        value: replaces2,
        onChange: setReplaces
      }
    ),
    /* @__PURE__ */ a3(Card, { flush: true, title: /* @__PURE__ */ a3(Name, { children: mount.path + path }), children: /* @__PURE__ */ a3(ChangeTable, { changes: changes2 }) }),
    !isNeeded && /* @__PURE__ */ a3(Notice, { children: "The secret already has these values." })
  ] });
}
function Warnings2({ warnings }) {
  if (warnings.length === 0) return null;
  return /* @__PURE__ */ a3(Notice, { tone: "warning", title: count(warnings.length, "warning"), children: warnings.slice(0, WARNINGS_SHOWN_MAX).map((warning) => /* @__PURE__ */ a3("p", { children: warning }, warning)) });
}
function ChangeTable({ changes: changes2 }) {
  return /* @__PURE__ */ a3("div", { class: "import-changes", children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Changes",
      rows: changes2,
      rowKey: ({ key }) => key,
      columns: [
        { title: "Key", cell: ({ key }) => /* @__PURE__ */ a3(Name, { children: key }) },
        { title: "Change", cell: ({ kind }) => /* @__PURE__ */ a3(Badge, { tone: TONES2[kind], children: kind }) },
        { title: "Value", cell: ({ key, value }) => /* @__PURE__ */ a3(Masked, { value, what: key }) }
      ]
    }
  ) });
}

// web/secrets/side-by-side.tsx
var SECRETS_MAX = 500;
var CONCURRENT_READS2 = 4;
var TONES3 = {
  Missing: "bad",
  Different: "warning",
  "Not readable": "info",
  Same: void 0
};
var asFolder = (text2) => text2.replace(/^\/+/, "").replace(/\/*$/, "/");
var addressOf = ({ reach, path }) => reach.mount.path + path;
async function loadSide(place, signal) {
  const { namespace: namespace2 } = route.value;
  const { paths, denied, failed, isCut } = await collect([place], signal);
  if (failed[0]) throw new Error(failed[0]);
  if (isCut || paths.length > SECRETS_MAX) {
    throw new Error(`${addressOf(place)} has more than ${SECRETS_MAX} secrets. Compare smaller folders.`);
  }
  const secrets = /* @__PURE__ */ new Map();
  const read2 = async (path) => {
    const name = path.slice(addressOf(place).length);
    const { data, isReadable } = await readStored(place.reach.mount, place.path + name, namespace2);
    if (data || !isReadable) secrets.set(name, data ?? null);
  };
  while (paths.length > 0 && !signal.aborted) await Promise.all(paths.splice(0, CONCURRENT_READS2).map(read2));
  return { secrets, unlisted: denied };
}
function rowsOf3(places, sides) {
  const names2 = new Set(sides.flatMap(({ secrets }) => [...secrets.keys()]));
  return [...names2].sort().flatMap((secret) => {
    const data = sides.map(({ secrets }) => secrets.get(secret));
    const isDenied = places.map((place, at) => {
      const isHidden = sides[at]?.unlisted.some((it) => (addressOf(place) + secret).startsWith(it)) ?? false;
      return data[at] === null || !data[at] && isHidden;
    });
    const keys = [...new Set(data.flatMap((it) => Object.keys(it ?? {})))].sort();
    return (keys.length > 0 ? keys : [""]).map((key) => {
      const values = data.map((it) => it && Object.hasOwn(it, key) ? it[key] : void 0);
      const isMissing = data.includes(void 0) || keys.length > 0 && values.includes(void 0);
      const found = isMissing ? "Missing" : isSame(values[0], values[1]) ? "Same" : "Different";
      return { secret, key, values, isDenied, state: isDenied.includes(true) ? "Not readable" : found };
    });
  });
}
function SideBySidePage({ place, reaches }) {
  const { reach, path } = place;
  const chosen = useRoute().query.get("with") ?? "";
  const [typed, setTyped] = s2(chosen);
  d2(() => setTyped(chosen), [chosen]);
  const parent = folderOf(path);
  const siblings = useLoad(
    (signal) => loadFolder({ reach, path: parent }, "", 200, signal),
    [reach.mount.path, parent]
  );
  const suggestions = [
    ...(siblings.data?.names ?? []).filter((it) => it.endsWith("/")).map((it) => reach.mount.path + parent + it),
    ...reaches.filter((it) => it !== reach).map((it) => it.mount.path + path)
  ].filter((it) => it !== addressOf(place));
  const find = (address) => {
    const found = reaches.find(({ mount }) => address.startsWith(mount.path));
    return found && { reach: found, path: address.slice(found.mount.path.length) };
  };
  const choose = useAction(async () => {
    const address = asFolder(typed);
    if (!find(address)) throw new Error(`Start the path with its mount, such as ${reach.mount.path}.`);
    openSecret(reach.mount, path, { compare: 1, with: address });
  });
  const other = asFolder(typed) === asFolder(chosen) && find(chosen);
  return /* @__PURE__ */ a3(Page, { title: "Compare folders", trail: crumbsOf(reach.mount, `${path}-`), children: [
    /* @__PURE__ */ a3(Card, { children: /* @__PURE__ */ a3("div", { class: "inline-form", children: /* @__PURE__ */ a3(Form, { action: choose, submit: "Compare", children: /* @__PURE__ */ a3(
      SuggestField,
      {
        label: "Other folder",
        required: true,
        value: typed,
        onChange: setTyped,
        suggestions,
        placeholder: suggestions[0] && `Such as ${suggestions[0]}`
      }
    ) }) }) }),
    other && /* @__PURE__ */ a3(Comparison2, { places: [place, other] }, chosen)
  ] });
}
function Comparison2({ places }) {
  const [showsSame, setShowsSame] = s2(false);
  const loaded = useLoad(async (signal) => {
    const sides = await Promise.all(places.map((it) => loadSide(it, signal)));
    return { rows: rowsOf3(places, sides), unlisted: sides.flatMap((it) => it.unlisted) };
  }, places.map(addressOf));
  return /* @__PURE__ */ a3(Await, { loaded, children: ({ rows, unlisted }) => {
    const shown = rows.filter(({ state }) => showsSame || state !== "Same");
    const numbers = Object.keys(TONES3).map(
      (state) => [state, rows.filter((it) => it.state === state).length]
    );
    const summary = numbers.flatMap(([state, number]) => number ? `${number} ${state.toLowerCase()}` : []);
    return /* @__PURE__ */ a3($, { children: [
      unlisted.length > 0 && /* @__PURE__ */ a3(Notice, { tone: "warning", title: "The comparison is not complete", children: [
        "Your token cannot list ",
        /* @__PURE__ */ a3(Name, { children: unlisted.join(", ") }),
        "."
      ] }),
      /* @__PURE__ */ a3(
        Card,
        {
          flush: true,
          title: [count(rows.length, "key"), summary.join(", ")].filter(Boolean).join(": "),
          actions: /* @__PURE__ */ a3(CheckField, { label: "Show equal keys", value: showsSame, onChange: setShowsSame }),
          children: shown.length > 0 ? /* @__PURE__ */ a3(Rows3, { places, rows: shown }) : /* @__PURE__ */ a3(Empty, { icon: "check", title: "No differences found" })
        }
      )
    ] });
  } });
}
function Rows3({ places, rows }) {
  const side = (place, at) => ({
    title: addressOf(place),
    cell: ({ secret, key, values, isDenied }) => {
      const value = values[at];
      if (value !== void 0) return /* @__PURE__ */ a3(Masked, { value, what: `${key} of ${addressOf(place)}${secret}` });
      if (isDenied[at]) return /* @__PURE__ */ a3("span", { class: "muted", children: "Unknown" });
      return /* @__PURE__ */ a3("a", { href: secretLink(place.reach.mount, place.path + secret, { edit: 1 }), children: "Add" });
    }
  });
  const name = ({ secret, key, values }) => /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3("a", { href: link(`secrets/${places.map(addressOf)[values[0] === void 0 ? 1 : 0]}${secret}`), children: /* @__PURE__ */ a3(Name, { children: secret }) }),
    " ",
    /* @__PURE__ */ a3("code", { children: /* @__PURE__ */ a3(Name, { children: key }) })
  ] });
  return /* @__PURE__ */ a3("div", { class: "side-by-side", children: /* @__PURE__ */ a3(
    Table,
    {
      label: "Keys",
      rows,
      rowKey: ({ secret, key }) => JSON.stringify([secret, key]),
      columns: [
        { title: "Secret and key", cell: name },
        { title: "State", cell: ({ state }) => /* @__PURE__ */ a3(Badge, { tone: TONES3[state], children: state }) },
        ...places.map(side)
      ]
    }
  ) });
}

// web/secrets/unwrap.tsx
var received = new Store(void 0);
function takeToken() {
  const { section, path, namespace: namespace2 } = route.value;
  if (section !== "unwrap" || path === "") return;
  received.set({ token: path, namespace: namespace2 });
  go(link("unwrap"), { replace: true });
}
takeToken();
route.watch(takeToken);
function UnwrapPage() {
  const wrapping = useStore(received);
  if (wrapping) return /* @__PURE__ */ a3(SharedSecret, { ...wrapping }, wrapping.token);
  return /* @__PURE__ */ a3(Panel, { title: "Open the link again", command: command("unwrap", "TOKEN"), children: /* @__PURE__ */ a3("p", { children: "Reloading this page clears the link. If you have not opened the secret yet, the link still works." }) });
}
async function lookUp({ token, namespace: namespace2 }) {
  const { data } = await sendJson("POST", "sys/wrapping/lookup", { namespace: namespace2, body: { token } });
  return Date.parse(data.creation_time) / 1e3 + data.creation_ttl;
}
function SharedSecret(wrapping) {
  const [values, setValues] = s2();
  const expiry = useLoad(() => lookUp(wrapping), []);
  const action = useAction(async () => {
    const answer = await sendJson("POST", "sys/wrapping/unwrap", wrapping);
    setValues(answer.data ?? answer.auth ?? {});
  });
  if (values) return /* @__PURE__ */ a3(Values, { values });
  const refusal = [expiry.error, action.error].find((error) => hasStatus(error, 400, 403));
  if (refusal) {
    return /* @__PURE__ */ a3(Panel, { title: "This link no longer works", children: [
      /* @__PURE__ */ a3(ErrorNotice, { error: refusal.message }),
      /* @__PURE__ */ a3("p", { children: "A link fails if it was opened before, has expired, or is incomplete. Ask the sender for a new link." }),
      /* @__PURE__ */ a3("p", { class: "muted", children: "If you have not opened it, tell the sender: somebody else may have seen the secret." })
    ] });
  }
  return /* @__PURE__ */ a3(Panel, { title: "A secret for you", command: command("unwrap", "TOKEN"), children: [
    /* @__PURE__ */ a3(ErrorNotice, { error: expiry.error, retry: expiry.reload }),
    expiry.data === void 0 && expiry.error === void 0 && /* @__PURE__ */ a3(Loading, {}),
    expiry.data !== void 0 && /* @__PURE__ */ a3(Form, { action, submit: "Open the secret", children: /* @__PURE__ */ a3("p", { children: [
      "You can open it only once. The link expires ",
      /* @__PURE__ */ a3(Time, { at: expiry.data }),
      "."
    ] }) })
  ] });
}
function Values({ values }) {
  return /* @__PURE__ */ a3(
    Panel,
    {
      title: "A secret for you",
      intro: "This link cannot be used again. Copy what you need before you leave this page.",
      children: /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(SecretValues, { data: values }) })
    }
  );
}

// web/secrets/index.tsx
function SecretsPage() {
  const { path: address, query } = useRoute();
  const loaded = useLoad(loadReach, []);
  const last = _2({ address });
  const kept = last.current.address === address ? last.current.reach : void 0;
  const reach = loaded.data?.find(({ mount: mount2 }) => `${address}/`.startsWith(mount2.path)) ?? kept;
  last.current = { address, reach };
  if (!loaded.data) {
    return /* @__PURE__ */ a3(Page, { title: "Secrets", children: /* @__PURE__ */ a3(Await, { loaded, children: () => null }) });
  }
  if (address === "") return /* @__PURE__ */ a3(HomePage, { reaches: loaded.data });
  if (!reach) return /* @__PURE__ */ a3(NoMount, { address });
  const { mount } = reach;
  const path = address.slice(mount.path.length);
  if (query.has("import")) return /* @__PURE__ */ a3(ImportPage, { mount, path }, address);
  if (!isFolder(path)) return /* @__PURE__ */ a3(SecretPage, { mount, path }, address);
  if (query.has("new")) return /* @__PURE__ */ a3(NewSecretPage, { mount, folder: path }, address);
  if (query.has("compare")) return /* @__PURE__ */ a3(SideBySidePage, { place: { reach, path }, reaches: loaded.data }, address);
  return /* @__PURE__ */ a3(FolderPage, { place: { reach, path } }, address);
}
function NoMount({ address }) {
  const home = link("secrets");
  return /* @__PURE__ */ a3(
    Page,
    {
      title: address,
      trail: [{ label: "Secrets", href: home }],
      command: command("read", "sys/internal/ui/mounts"),
      children: /* @__PURE__ */ a3(Card, { flush: true, children: /* @__PURE__ */ a3(Empty, { icon: "search", title: "No secrets at this path", actions: /* @__PURE__ */ a3(Button, { href: home, children: "Show all secrets" }), children: "This path is not in a KV secrets engine that you can access. Check the path and the namespace." }) })
    }
  );
}

// web/tasks/application-list.tsx
var FOR_MACHINES = /^(approle|aws|azure|cert|gcp|jwt|kubernetes)$/;
async function loadRoles2({ name: mount, type }) {
  const list2 = `auth/${mount}${type === "cert" ? "certs" : "role"}`;
  try {
    return (await api.list(list2)).keys.map((name) => ({ name, mount, path: `${list2}/${name}` }));
  } catch (error) {
    return `Cannot list ${list2}: ${messageOf(error)}`;
  }
}
async function loadApplications() {
  const methods = (await loadMounts(AUTH_METHODS)).filter(({ type }) => FOR_MACHINES.test(type));
  const found = (await Promise.all(methods.map(loadRoles2))).flat();
  return {
    rows: found.filter((it) => typeof it !== "string").sort((a4, b2) => a4.name.localeCompare(b2.name)),
    gaps: found.filter((it) => typeof it === "string")
  };
}
function Policies({ path }) {
  const { data, error } = useLoad(
    (signal) => api.read(path, { signal, isQuiet: true }),
    [path]
  );
  if (!data) return /* @__PURE__ */ a3("span", { class: "muted", children: isForbidden(error) ? "No permission" : error ? messageOf(error) : "…" });
  const policy = (name) => /* @__PURE__ */ a3(NameLink, { name, href: link(`policies/acl/${name}`) });
  return /* @__PURE__ */ a3(Entries, { entries: (data.token_policies ?? []).map(policy) });
}
function ApplicationList() {
  const loaded = useLoad(loadApplications, []);
  const anyPolicy = policyPath("-");
  const can = useCan([anyPolicy]);
  const mayCreate = useLoad(mayWriteSomePolicy, []).data || can(anyPolicy, "update");
  const create2 = mayCreate && /* @__PURE__ */ a3(Button, { kind: "primary", icon: "plus", href: link("applications/new"), children: "New application" });
  const empty = /* @__PURE__ */ a3(Empty, { icon: "terminal", title: mayCreate ? "No applications yet" : "No applications that you can see", children: mayCreate ? "Add one to give it access to its own folder of secrets." : "Ask an administrator if you need access." });
  return /* @__PURE__ */ a3(Page, { title: "Applications", intro: "Each application logs in with a role, which sets its policies.", actions: create2, children: /* @__PURE__ */ a3(Await, { loaded, children: ({ rows, gaps }) => /* @__PURE__ */ a3($, { children: [
    gaps.length > 0 && /* @__PURE__ */ a3(Notice, { title: "This list is incomplete", children: /* @__PURE__ */ a3("span", { class: "message", children: gaps.join("\n") }) }),
    /* @__PURE__ */ a3(
      List,
      {
        what: "applications",
        rows,
        rowKey: (it) => it.path,
        text: (it) => it.mount + it.name,
        pageSize: 25,
        empty: gaps.length === 0 && empty,
        columns: [
          { title: "Name", cell: (it) => /* @__PURE__ */ a3(Item, { icon: "terminal", name: it.name, href: link(it.path) }) },
          { title: "Auth method", cell: (it) => /* @__PURE__ */ a3(Name, { children: it.mount }) },
          { title: "Policies", kind: "optional", cell: (it) => /* @__PURE__ */ a3(Policies, { ...it }) }
        ]
      }
    )
  ] }) }) });
}

// web/tasks/application.tsx
var RIGHTS2 = [
  ["read", "Read secrets"],
  ["write", "Read, write and delete secrets"]
];
var DEFAULTS3 = {
  name: "",
  store: "",
  folder: "",
  rights: "read",
  login: "",
  account: "",
  namespace: "",
  audience: ""
};
function policyOf({ store, folder, rights }) {
  const rule = (endpoint2, capabilities) => `path ${JSON.stringify(`${store.name}${endpoint2}${folder}*`)} {
  capabilities = ["${capabilities.join('", "')}"]
}
`;
  const data = rights === "read" ? ["read"] : ["create", "read", "update", "patch", "delete"];
  if (typeText(store) !== "kv 2") return rule("", [...data, "list"]);
  return `${rule("data/", data)}
${rule("metadata/", ["read", "list"])}`;
}
function stepsOf(plan) {
  const { name, login, store, folder, account, namespace: namespace2, audience } = plan;
  const [entry, role] = [`sys/auth/${login.name.slice(0, -1)}`, `auth/${login.name}role/${name}`];
  const isPod = login.type === "kubernetes";
  const bounds = isPod && {
    bound_service_account_names: [account],
    bound_service_account_namespaces: [namespace2],
    audience: audience || void 0
  };
  return [
    !login.accessor && {
      title: `Enable AppRole at auth/${login.name}`,
      paths: [entry],
      run: () => api.write(entry, { type: "approle" })
    },
    {
      title: `Create the policy ${name} for ${visible(store.name + folder)}`,
      paths: [policyPath(name)],
      creates: { what: "policy", list: policyPath("").slice(0, -1), name },
      run: () => writePolicy(name, policyOf(plan), null)
    },
    {
      title: `Create the role ${name} in auth/${login.name} with this policy (token TTL 1h, max TTL 24h)`,
      paths: [role],
      creates: { what: "role", list: `auth/${login.name}role`, name, isMountNew: !login.accessor },
      run: () => api.write(role, { ...bounds, token_policies: [name], token_ttl: "1h", token_max_ttl: "24h" })
    }
  ];
}
function check3({ name, store, folder, login, account, namespace: namespace2 }) {
  checkedName("name", name);
  if (/[*+]|\{\{|\$\{|\p{C}/u.test(store.name + folder))
    throw new Error("The folder cannot contain *, + or a template.");
  if (/(^|\/)\.{0,2}\//.test(folder))
    throw new Error('Enter a folder such as apps/shop. A path segment cannot be empty, "." or "..".');
  if (login.type === "kubernetes")
    for (const it of [account, namespace2]) checkedName("service account or its namespace", it);
}
function ApplicationPage() {
  return useRoute().path === "new" ? /* @__PURE__ */ a3(NewApplication, {}) : /* @__PURE__ */ a3(ApplicationList, {});
}
function NewApplication() {
  const loaded = useLoad(() => Promise.all([loadMounts(ENGINES), loadMounts(AUTH_METHODS)]), []);
  const [outcome, setOutcome] = s2();
  const done = (plan) => {
    setOutcome(plan);
    loaded.reload();
  };
  return /* @__PURE__ */ a3(
    Page,
    {
      title: "New application",
      trail: [{ label: "Applications", href: link("applications") }],
      intro: "The application gets a folder of secrets, a policy for it, and a role to log in with.",
      children: outcome ? /* @__PURE__ */ a3(Summary2, { plan: outcome, onNext: () => setOutcome(void 0) }) : /* @__PURE__ */ a3(Await, { loaded, children: ([engines, methods]) => {
        const [first, ...others] = engines.filter(({ type }) => type === "kv");
        if (first) return /* @__PURE__ */ a3(AccessForm, { stores: [first, ...others], methods, onDone: done });
        return /* @__PURE__ */ a3(
          Empty,
          {
            icon: "key",
            title: "No KV secrets engine",
            actions: /* @__PURE__ */ a3(Button, { href: link("engines"), children: "Open secrets engines" }),
            children: "Enable the KV secrets engine first."
          }
        );
      } })
    }
  );
}
function AccessForm({ stores, methods, onDone }) {
  const { values, bind } = useValues(DEFAULTS3);
  const name = values.name.trim().toLowerCase() || "NAME";
  const appRole = methods.find(({ type }) => type === "approle") ?? { name: "approle/", type: "approle" };
  const logins = [
    appRole,
    ...methods.filter((it) => it !== appRole && /^(approle|kubernetes)$/.test(it.type))
  ];
  const plan = {
    ...values,
    name,
    store: stores.find((it) => it.name === values.store) ?? stores[0],
    folder: `${values.folder.trim().replace(/^\/|\/$/g, "") || (values.folder.trim() ? "" : `apps/${name}`)}/`,
    login: logins.find((it) => it.name === values.login) ?? appRole,
    account: values.account.trim() || name,
    namespace: values.namespace.trim() || name
  };
  const options = logins.map(
    (it) => [it.name, `${it.type === "approle" ? "AppRole" : "Kubernetes"} (auth/${it.name})`]
  );
  const hint = !logins.some(({ type }) => type === "kubernetes") && "For pods, first enable and configure the Kubernetes auth method.";
  return /* @__PURE__ */ a3(
    Flow,
    {
      submit: "Create application",
      steps: stepsOf(plan),
      check: () => check3(plan),
      onDone: () => onDone(plan),
      actions: /* @__PURE__ */ a3(Button, { href: link("applications"), children: "Cancel" }),
      children: [
        /* @__PURE__ */ a3(TextField, { label: "Application", required: true, help: "Also used as the policy name and role name.", ...bind("name") }),
        /* @__PURE__ */ a3("div", { class: "field-pair", children: [
          /* @__PURE__ */ a3(
            SelectField,
            {
              label: "Secrets engine",
              options: stores.map((it) => it.name),
              ...bind("store"),
              value: plan.store.name
            }
          ),
          /* @__PURE__ */ a3(TextField, { label: "Folder", placeholder: `apps/${name}`, ...bind("folder") })
        ] }),
        /* @__PURE__ */ a3(SelectField, { label: "Permissions", options: RIGHTS2, ...bind("rights") }),
        /* @__PURE__ */ a3(
          SelectField,
          {
            label: "Auth method",
            options,
            help: hint,
            ...bind("login"),
            value: plan.login.name
          }
        ),
        plan.login.type === "kubernetes" && /* @__PURE__ */ a3("div", { class: "field-pair", children: [
          /* @__PURE__ */ a3(TextField, { label: "Service account", placeholder: name, ...bind("account") }),
          /* @__PURE__ */ a3(TextField, { label: "Kubernetes namespace", placeholder: name, ...bind("namespace") }),
          /* @__PURE__ */ a3(
            TextField,
            {
              label: "Audience",
              help: "Optional. The pod's service account token must have this audience.",
              ...bind("audience")
            }
          )
        ] }),
        /* @__PURE__ */ a3(PolicyText, { text: policyOf(plan), line: 0 })
      ]
    }
  );
}
function Summary2({ plan, onNext }) {
  const { name, store, folder, login } = plan;
  const Login2 = login.type === "kubernetes" ? KubernetesLogin : AppRoleLogin;
  return /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(Notice, { tone: "good", title: `${name} has access to ${store.name}${folder}`, children: [
      "You can change ",
      /* @__PURE__ */ a3("a", { href: link(`policies/acl/${name}`), children: "the policy" }),
      " and",
      " ",
      /* @__PURE__ */ a3("a", { href: link(`auth/${login.name}role/${name}`), children: "the role" }),
      " later."
    ] }),
    /* @__PURE__ */ a3(Login2, { mount: `auth/${login.name}`, name }),
    /* @__PURE__ */ a3("div", { class: "row", children: [
      /* @__PURE__ */ a3(Button, { href: link(`secrets/${store.name}${folder}`), children: "Open the folder" }),
      /* @__PURE__ */ a3(Button, { onClick: onNext, children: "Add another" })
    ] })
  ] });
}

// web/frame/sections.ts
var SECTIONS = [
  { id: "secrets", label: "Secrets", icon: "key", page: SecretsPage },
  { id: "engines", label: "Secrets engines", icon: "engine", page: EnginesPage },
  { id: "cluster", label: "Cluster", icon: "cluster", page: ClusterPage },
  {
    id: "backups",
    label: "Backups",
    icon: "download",
    page: BackupsPage,
    needs: { "sys/storage/raft/snapshot-auto/config/": ["list", "sudo"], "sys/storage/raft/snapshot": ["read"] },
    isRootOnly: true
  },
  {
    id: "audit",
    label: "Audit devices",
    icon: "eye",
    page: AuditPage,
    needs: { "sys/audit": ["read", "sudo"] },
    isRootOnly: true
  },
  {
    id: "quotas",
    label: "Quotas",
    icon: "gauge",
    page: QuotasPage,
    needs: { "sys/quotas/rate-limit/": ["list"], "sys/quotas/lease-count/": ["list"] },
    isRootOnly: true
  },
  { id: "policies", label: "Policies", icon: "policy", page: PoliciesPage, group: "Access" },
  {
    id: "applications",
    label: "Applications",
    icon: "terminal",
    page: ApplicationPage,
    needs: { "sys/policies/acl/-": ["update"], "auth/approle/role/": ["list"], "auth/kubernetes/role/": ["list"] }
  },
  { id: "tokens", label: "Tokens", icon: "token", page: TokensPage },
  { id: "auth", label: "Auth methods", icon: "login", page: AuthPage },
  { id: "entities", label: "Entities", icon: "user", page: EntitiesPage, needs: { "identity/entity/id/": ["list"] } },
  { id: "groups", label: "Groups", icon: "group", page: GroupsPage, needs: { "identity/group/id/": ["list"] } },
  {
    id: "mfa",
    label: "MFA",
    icon: "lock",
    page: MfaPage,
    needs: { "identity/mfa/method/totp/": ["list"], "identity/mfa/login-enforcement/": ["list"] }
  },
  {
    id: "leases",
    label: "Leases",
    icon: "clock",
    page: LeasesPage,
    needs: {
      "sys/leases/lookup/": ["list"],
      "sys/leases/lookup/auth/": ["list", "sudo"],
      "sys/leases": ["read", "sudo"],
      "sys/leases/revoke": ["update"]
    }
  }
];
async function loadPermitted() {
  const can = await loadCapabilities(SECTIONS.flatMap(({ needs = {} }) => Object.keys(needs)));
  const met = SECTIONS.filter(({ needs = {} }) => Object.entries(needs).some(([path, all]) => can(path, ...all)));
  const ids = met.map(({ id }) => id);
  return ids.includes("leases") || (await grantedPrefixes()).length === 0 ? ids : [...ids, "leases"];
}

// web/frame/navigation.tsx
function Navigation({ user, current }) {
  const route2 = useRoute();
  const [isOpen, setOpen] = s2(false);
  const [isLeaving, setLeaving] = s2(false);
  const permitted = useLoad(loadPermitted, [route2.namespace]);
  const isPermitted = (id) => permitted.data?.includes(id) ?? permitted.error !== void 0;
  const offered = SECTIONS.filter(
    ({ id, needs, isRootOnly }) => id === current || !(isRootOnly && route2.namespace) && (!needs || isPermitted(id))
  );
  const leave2 = () => mayLeave() && (user.isOwn && user.dependents ? setLeaving(true) : logOut());
  d2(() => setOpen(false), [route2]);
  const mark = (id) => id === current ? "page" : void 0;
  return /* @__PURE__ */ a3("header", { class: "side", children: [
    /* @__PURE__ */ a3("div", { class: "side-head", children: [
      /* @__PURE__ */ a3(Brand, {}),
      /* @__PURE__ */ a3(
        "button",
        {
          type: "button",
          class: "button square",
          "aria-label": "Menu",
          "aria-expanded": isOpen,
          onClick: () => setOpen(!isOpen),
          children: /* @__PURE__ */ a3(Icon, { name: "menu" })
        }
      )
    ] }),
    /* @__PURE__ */ a3("nav", { "aria-label": "Main", class: isOpen ? "open" : void 0, children: [
      /* @__PURE__ */ a3("a", { class: "namespace", href: link("namespaces"), "aria-current": mark("namespaces"), children: [
        /* @__PURE__ */ a3(Icon, { name: "layers" }),
        /* @__PURE__ */ a3("span", { children: [
          /* @__PURE__ */ a3("small", { children: "Namespace" }),
          " ",
          /* @__PURE__ */ a3(Name, { children: route2.namespace || "root" })
        ] })
      ] }),
      offered.map(({ id, label, icon, group }) => (
        // With the key, a link keeps its element and the focus when other sections appear above it.
        /* @__PURE__ */ a3($, { children: [
          group && /* @__PURE__ */ a3("span", { class: "side-group", children: group }),
          /* @__PURE__ */ a3("a", { href: link(id), "aria-current": mark(id), children: [
            /* @__PURE__ */ a3(Icon, { name: icon }),
            label
          ] })
        ] }, id)
      )),
      /* @__PURE__ */ a3("span", { class: "side-space" }),
      /* @__PURE__ */ a3("div", { class: "side-user", children: [
        /* @__PURE__ */ a3(Name, { children: user.name }),
        /* @__PURE__ */ a3(Button, { kind: "quiet", icon: "logout", onClick: leave2, children: "Log out" })
      ] })
    ] }),
    isLeaving && user.dependents && /* @__PURE__ */ a3(LogoutDialog, { user, onClose: () => setLeaving(false) })
  ] });
}

// web/frame/frame.tsx
function Frame({ user }) {
  const shown = useRoute();
  const { section, path, namespace: namespace2 } = shown;
  const { isReachable } = useStore(nodeStatus);
  const current = section || "secrets";
  const Content3 = current === "namespaces" ? Namespaces : SECTIONS.find(({ id }) => id === current)?.page ?? NotFound;
  const isOutside = user.namespace !== "" && !`${namespace2}/`.startsWith(`${user.namespace}/`);
  const main = _2(null);
  y2(() => void scrollTo(0, 0), [current, path]);
  d2(() => {
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
  }, [shown]);
  return /* @__PURE__ */ a3("div", { class: "frame", children: [
    /* @__PURE__ */ a3("span", { class: "skip", children: /* @__PURE__ */ a3(Button, { onClick: () => main.current?.focus(), children: "Skip to content" }) }),
    /* @__PURE__ */ a3(Navigation, { user, current }),
    /* @__PURE__ */ a3("main", { ref: main, tabIndex: -1, children: [
      !isReachable && /* @__PURE__ */ a3(Notice, { tone: "warning", title: "This node is not responding", children: "This page may be stale. Your input is kept, and the page updates when the node is back." }),
      isOutside && /* @__PURE__ */ a3(Notice, { title: "This page is outside your namespace", children: [
        "You logged in to ",
        user.namespace,
        ", so your token may not work here.",
        " ",
        /* @__PURE__ */ a3("a", { href: link(current, { ns: user.namespace }), children: [
          "Return to ",
          user.namespace
        ] })
      ] }),
      /* @__PURE__ */ a3(Boundary, { children: /* @__PURE__ */ a3(Content3, {}) }, `${namespace2} ${current}`)
    ] })
  ] });
}
function Boundary({ children }) {
  const [error, reset] = b((fault) => console.error(fault));
  y2(() => error ? route.watch(reset) : void 0, [error, reset]);
  if (!error) return /* @__PURE__ */ a3($, { children });
  return /* @__PURE__ */ a3(Page, { title: "Something went wrong", children: /* @__PURE__ */ a3(Notice, { tone: "bad", children: [
    messageOf(error),
    ". Please report this bug, and use the CLI in the meantime."
  ] }) });
}
function NotFound() {
  return /* @__PURE__ */ a3(Page, { title: "Not found", children: /* @__PURE__ */ a3(
    Empty,
    {
      icon: "search",
      title: "This page does not exist",
      actions: /* @__PURE__ */ a3(Button, { href: link("secrets"), children: "Open secrets" }),
      children: "Check the URL."
    }
  ) });
}

// web/app.tsx
function App() {
  const { section } = useRoute();
  const { seal, isReachable } = useStore(nodeStatus);
  const user = useStore(session);
  const isHeld = useStore(setupIsHeld);
  const hadPage = _2(false);
  const needsSetup = !seal?.initialized || seal.sealed || isHeld;
  hadPage.current = user !== void 0 && (hadPage.current || !needsSetup);
  if (!browserKeepsDigits)
    return /* @__PURE__ */ a3("main", { children: /* @__PURE__ */ a3(OldBrowser, {}) });
  if (/\/oidc\/callback\/?$/.test(location.pathname))
    return /* @__PURE__ */ a3("main", { children: /* @__PURE__ */ a3(Callback, {}) });
  if (!seal) return /* @__PURE__ */ a3("main", { children: isReachable ? /* @__PURE__ */ a3(Loading, {}) : /* @__PURE__ */ a3(NoAnswer, {}) });
  if (section === "unwrap")
    return /* @__PURE__ */ a3("main", { children: /* @__PURE__ */ a3(UnwrapPage, {}) });
  const target = authorizeTarget();
  if (target) return /* @__PURE__ */ a3("main", { children: needsSetup ? /* @__PURE__ */ a3(Setup, {}) : /* @__PURE__ */ a3(Authorize, { target }) });
  if (!user || !hadPage.current) return /* @__PURE__ */ a3("main", { children: needsSetup ? /* @__PURE__ */ a3(Setup, {}) : /* @__PURE__ */ a3(Login, {}) });
  const page = /* @__PURE__ */ a3(Frame, { user }, user.entityId);
  return /* @__PURE__ */ a3($, { children: [
    (!user.isExpired || user.keepsPage) && U(page, pageRoot),
    needsSetup && /* @__PURE__ */ a3(Dialog, { title: "Unseal", children: /* @__PURE__ */ a3(Setup, {}) }),
    !needsSetup && user.isExpired && /* @__PURE__ */ a3(Dialog, { title: "Log in again", children: /* @__PURE__ */ a3(Login, {}) })
  ] });
}
function OldBrowser() {
  return /* @__PURE__ */ a3(Panel, { title: "This browser is too old", children: /* @__PURE__ */ a3("p", { children: "It would round long numbers in your secrets. Update it, or use the CLI." }) });
}
function NoAnswer() {
  return /* @__PURE__ */ a3(Panel, { title: "The server is not responding", command: "strongroom status", children: /* @__PURE__ */ a3("p", { children: "Check that it is running and that any proxy forwards /ui/ and /v1/. This page retries automatically." }) });
}

// web/main.tsx
if (browserKeepsDigits) void watchStatus();
J(
  /* @__PURE__ */ a3($, { children: [
    /* @__PURE__ */ a3(App, {}),
    /* @__PURE__ */ a3(Toasts, {})
  ] }),
  document.body.appendChild(document.createElement("div"))
);
