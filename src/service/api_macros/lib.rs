//! The attribute `#[endpoint]`, which turns a handler of the crate `api` into an `Endpoint`.

use proc_macro2::{Group, TokenStream};
use quote::{ToTokens as _, quote};
use syn::parse::{Parse, ParseStream};
use syn::{
    Attribute, Error, Expr, FieldValue, FnArg, GenericArgument, Ident, LitStr, PathArguments,
    Result, ReturnType, Signature, Token, Type, braced, parse_macro_input,
};

/// Declares an operation of the API: its `Access`, its `Kind`, and any number of routes.
///
/// ```text
/// /// Show one tenant, by id or name.
/// #[endpoint(PerObject, Read, GET "/api/tenants/{id}" {
///     summary: "One tenant.",
///     parse: |params| Ok(Self(params.path("id"))),
/// })]
/// async fn get_tenant(cx: RequestContext, id: String) -> ApiResult<TenantDetails> { .. }
/// ```
///
/// This defines `pub struct GetTenant(pub String)`, with the function as its `Endpoint::handle`.
/// For named fields or methods, write the struct yourself, and take it as the one argument after
/// the context.
///
/// | field of a route | meaning |
/// |---|---|
/// | `summary` | one sentence for the manual |
/// | `parse` | makes the operation of a request; not needed without arguments |
/// | `body` | the schema of the request's body, for POST and PUT |
/// | `example` | a body for the manual and for tests |
/// | `response` | the schema of the response, if it is not that of the handler's result |
/// | `query`, `form`, `has_firmware` | as in `Route` |
///
/// After the routes, `kind = FUNCTION` and `timeout_response = FUNCTION` override those methods of
/// `Endpoint`.
#[proc_macro_attribute]
pub fn endpoint(
    attribute: proc_macro::TokenStream,
    item: proc_macro::TokenStream,
) -> proc_macro::TokenStream {
    let declaration = parse_macro_input!(attribute as Declaration);
    let handler = parse_macro_input!(item as Handler);
    expand(declaration, handler).unwrap_or_else(Error::into_compile_error).into()
}

fn expand(declaration: Declaration, handler: Handler) -> Result<TokenStream> {
    let Declaration { access, kind, routes, overrides, changes } = declaration;
    let Handler { attributes, signature, body } = handler;
    let name = camel_case(&signature.ident);
    let action = signature.ident.to_string();
    let Signature { asyncness, inputs, output, .. } = &signature;
    let (Some(context), Some(response)) = (inputs.first(), response_type(output)) else {
        let message = "expected `async fn NAME(cx: RequestContext, ..) -> ApiResult<..>`";
        return Err(Error::new_spanned(&signature, message));
    };
    let arguments = inputs.iter().skip(1).filter_map(|input| match input {
        FnArg::Typed(argument) => Some((&*argument.pat, &*argument.ty)),
        FnArg::Receiver(_) => None,
    });
    let (patterns, types): (Vec<_>, Vec<_>) = arguments.unzip();
    let head = quote!(#[derive(Clone, Debug)] pub struct #name);
    let (definition, pattern) = match types[..] {
        [Type::Path(only)] if only.path.is_ident(&name) => (quote!(), quote!(#(#patterns)*)),
        [] => (quote!(#head;), quote!(_)),
        _ => (quote!(#head(#(pub #types),*);), quote!(Self(#(#patterns),*))),
    };
    Ok(quote! {
        #(#attributes)*
        #definition

        impl crate::Endpoint for #name {
            type Response = #response;
            const NAME: &str = #action;
            const CHANGES: bool = #changes;
            const KIND: crate::Kind = crate::Kind::#kind;
            const ACCESS: crate::Access = crate::Access::#access;

            fn routes() -> Vec<crate::http::Route> {
                vec![#(#routes),*]
            }

            #asyncness fn handle(#context, #pattern: Self) #output #body

            #(#overrides)*
        }
    })
}

fn camel_case(function: &Ident) -> Ident {
    let mut name = String::new();
    for word in function.to_string().split('_') {
        let mut letters = word.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(letters);
    }
    Ident::new(&name, function.span())
}

/// Returns the `T` of `-> ApiResult<T>`.
fn response_type(output: &ReturnType) -> Option<&GenericArgument> {
    if let ReturnType::Type(_, result) = output
        && let Type::Path(result) = &**result
        && let PathArguments::AngleBracketed(generics) = &result.path.segments.last()?.arguments
    {
        return generics.args.first();
    }
    None
}

/// The function beneath the attribute.
struct Handler {
    attributes: Vec<Attribute>,
    signature: Signature,
    /// Passed on unparsed, which keeps the build fast.
    body: Group,
}

impl Parse for Handler {
    fn parse(input: ParseStream<'_>) -> Result<Self> {
        let attributes = input.call(Attribute::parse_outer)?;
        Ok(Self { attributes, signature: input.parse()?, body: input.parse()? })
    }
}

/// The arguments of the attribute.
struct Declaration {
    access: Ident,
    kind: Ident,
    routes: Vec<TokenStream>,
    overrides: Vec<TokenStream>,
    /// Whether a route has another method than GET.
    changes: bool,
}

impl Parse for Declaration {
    fn parse(input: ParseStream<'_>) -> Result<Self> {
        let access = input.parse()?;
        input.parse::<Token![,]>()?;
        let kind = input.parse()?;
        let mut routes = Vec::new();
        let mut overrides = Vec::new();
        let mut changes = false;
        while input.parse::<Option<Token![,]>>()?.is_some() && !input.is_empty() {
            if input.peek2(Token![=]) {
                overrides.push(parse_override(input)?);
            } else {
                changes |= input.fork().parse::<Ident>()? != "GET";
                routes.push(parse_route(input)?);
            }
        }
        Ok(Self { access, kind, routes, overrides, changes })
    }
}

/// Turns `GET "/path" { .. }` into an expression of the type `Route`.
fn parse_route(input: ParseStream<'_>) -> Result<TokenStream> {
    let method: Ident = input.parse()?;
    let (verb, needs_body) = match method.to_string().as_str() {
        "GET" => (quote!(Get), false),
        "POST" => (quote!(Post), true),
        "PUT" => (quote!(Put), true),
        "DELETE" => (quote!(Delete), false),
        _ => return Err(Error::new_spanned(method, "expected GET, POST, PUT or DELETE")),
    };
    let path: LitStr = input.parse()?;
    let fields;
    braced!(fields in input);

    let mut summary = None;
    let mut body = None;
    let mut parse = quote!(|_| Ok(Self));
    let mut response = quote!(crate::http::schema::<Self::Response>);
    let mut options = Vec::new();
    for FieldValue { member, expr, .. } in fields.parse_terminated(FieldValue::parse, Token![,])? {
        match member.to_token_stream().to_string().as_str() {
            "summary" => summary = Some(expr),
            "parse" => parse = quote!(#expr),
            "response" => response = quote!(#expr),
            "body" => body = Some(quote!(request: Some(#expr),)),
            "example" => options.push(quote!(example: Some(#expr))),
            "query" | "form" | "has_firmware" => options.push(quote!(#member: #expr)),
            _ => return Err(Error::new_spanned(member, "a route has no such field")),
        }
    }
    let summary = summary.ok_or_else(|| Error::new_spanned(&path, "a route needs a `summary`"))?;
    if body.is_some() != needs_body {
        return Err(Error::new_spanned(method, "POST and PUT need a `body`, and others have none"));
    }
    let verb = quote!(crate::http::HttpMethod::#verb);
    let build = quote!(|params| {
        let parse: fn(&crate::http::Params) -> Result<Self, crate::ApiError> = #parse;
        parse(params).map(Into::into)
    });
    Ok(quote! {
        crate::http::Route {
            #body
            #(#options,)*
            ..crate::http::Route::new(#verb, #path, #summary, #response, Self::ACCESS, #build)
        }
    })
}

/// Turns `METHOD = FUNCTION` into a method of `Endpoint` that calls the function.
fn parse_override(input: ParseStream<'_>) -> Result<TokenStream> {
    let method: Ident = input.parse()?;
    input.parse::<Token![=]>()?;
    let function: Expr = input.parse()?;
    let result = match method.to_string().as_str() {
        "kind" => quote!(crate::Kind),
        "timeout_response" => quote!(Option<serde_json::Value>),
        _ => return Err(Error::new_spanned(method, "expected `kind` or `timeout_response`")),
    };
    Ok(quote!(fn #method(&self) -> #result { #function(self) }))
}
