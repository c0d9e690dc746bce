//! An attribute that shortens the compilation of async trait methods, and changes no behavior.
//!
//! `async_trait` gives each method bounds such as `'life0: 'async_trait`. Under such bounds, rustc
//! does not cache its proofs that a type is `Send`. It repeats them for every nested future, which
//! takes seconds for a method that holds a type as large as the node.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::{
    FnArg, Ident, ImplItem, ImplItemFn, ItemImpl, Lifetime, parse_macro_input, parse_quote,
    visit_mut::VisitMut,
};

/// Moves the bodies of async methods to private methods without lifetime bounds.
///
/// Write it below `#[async_trait]`, on an implementation for a non-generic type of your crate.
#[proc_macro_attribute]
pub fn outlined(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut implementation = parse_macro_input!(item as ItemImpl);
    let path = implementation.trait_.as_ref().map(|(_, path, _)| path);
    let Some(name) = path.and_then(|path| path.segments.last()) else {
        return quote!(compile_error!("#[outlined] needs the implementation of a trait");).into();
    };
    let prefix = name.ident.to_string().to_lowercase();

    // `async_trait` has already run, so the async methods are those with its lifetime parameter.
    let mut bodies = Vec::new();
    for item in &mut implementation.items {
        if let ImplItem::Fn(method) = item
            && method.sig.generics.lifetimes().any(|it| it.lifetime.ident == "async_trait")
        {
            let name = format_ident!("outlined_{prefix}_{}", method.sig.ident);
            bodies.push(take_body(method, name));
        }
    }

    let own_type = &implementation.self_ty;
    quote!(#implementation impl #own_type { #(#bodies)* }).into()
}

/// Returns a method `name` with the body of `method`, which then only calls it.
fn take_body(method: &mut ImplItemFn, name: Ident) -> ImplItemFn {
    let mut body = method.clone();
    body.sig.ident = name.clone();
    body.sig.generics = parse_quote!(<'async_trait>);
    SingleLifetime.visit_signature_mut(&mut body.sig);

    // `async_trait` has replaced the pattern of each parameter with a name.
    let arguments = method.sig.inputs.iter().map(|input| match input {
        FnArg::Receiver(syn::Receiver { self_token, .. }) => quote!(#self_token),
        FnArg::Typed(syn::PatType { pat, .. }) => quote!(#pat),
    });
    method.block = parse_quote!({ Self::#name(#(#arguments),*) });
    body
}

/// Shortens all borrows to the lifetime of the future.
struct SingleLifetime;

impl VisitMut for SingleLifetime {
    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident != "static" {
            *lifetime = parse_quote!('async_trait);
        }
    }
}
