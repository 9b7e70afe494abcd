//! The login form, and the sessions of the users who have logged in with it. Programs use Basic authentication instead.

use std::collections::BTreeMap;

use host::clock::{Instant, monotonic};
use maud::html;
use parking_lot::Mutex;
use tools::queries::ToolError;
use web::{Credentials, Page, Request, StatusCode};

use crate::layout::{self, Tone, frame, link};
use crate::visit::{self, Login};
use crate::{Console, failure};

/// The lifetime of a session.
const SESSION_MS: u64 = 12 * 3_600_000;
/// The maximum number of sessions. At this limit, a login ends the oldest one.
const MAX_SESSIONS: usize = 1_000;
/// The maximum number of sessions of one user. This keeps one user from pushing out the sessions of others.
const MAX_SESSIONS_PER_USER: usize = 20;

/// The logins of browsers, by the secret in their cookie. They are kept in memory only.
pub struct Sessions {
    /// The name of the cookie. It is random, because browsers share cookies among all ports of a host.
    cookie: String,
    open: Mutex<BTreeMap<String, (Instant, Login)>>,
}

impl Sessions {
    pub fn new() -> Self {
        Self { cookie: format!("ottla-{}", hex::encode(host::random::bytes::<4>())), open: Mutex::default() }
    }

    /// Returns the login of the request's session.
    pub fn find(&self, request: &Request) -> Option<Login> {
        let mut open = self.open.lock();
        open.retain(|_, (start, _)| start.elapsed_ms() < SESSION_MS);
        open.get(request.cookies.get(&self.cookie)?).map(|(_, login)| login.clone())
    }

    /// Starts a session, and returns its secret.
    fn start(&self, login: Login) -> String {
        let mut open = self.open.lock();
        let is_own = |other: &Login| other.credentials.user == login.credentials.user;
        let has_too_many = open.values().filter(|(_, other)| is_own(other)).count() >= MAX_SESSIONS_PER_USER;
        if has_too_many || open.len() >= MAX_SESSIONS {
            let candidates = open.iter().filter(|(_, (_, other))| !has_too_many || is_own(other));
            let oldest = candidates.min_by_key(|(_, (start, _))| *start).map(|(secret, _)| secret.clone());
            open.retain(|secret, _| Some(secret) != oldest.as_ref());
        }
        let secret = hex::encode(host::random::bytes::<32>());
        open.insert(secret.clone(), (monotonic(), login));
        secret
    }

    fn end(&self, request: &Request) {
        if let Some(secret) = request.cookies.get(&self.cookie) {
            self.open.lock().remove(secret);
        }
    }
}

/// Returns the login form in place of the requested page. If users log in through a proxy, returns a page that says why
/// the proxy's token was refused.
pub fn ask(console: &Console, request: &Request, reason: &str) -> Page {
    if console.listener.token_rules.is_some() {
        let body = html! {
            main.login {
                (frame::brand())
                section.card.fields {
                    h1 { "Not logged in" }
                    p { "Open the console through your company's login." }
                    (layout::notice(Tone::Bad, html! { (reason) }))
                }
            }
        };
        return frame::document(StatusCode::UNAUTHORIZED, "Not logged in", &body);
    }
    // Do not put the fields of a submitted form into the return address, because they may be secret.
    let next = if request.is_form { "/".to_owned() } else { link(&request.path, &layout::parameters(request, &[])) };
    form(StatusCode::UNAUTHORIZED, &next, "", None)
}

/// Shows the login form, or checks it and starts a session.
pub async fn log_in(console: &Console, request: &Request) -> Page {
    let next = request.parameter("next").filter(|next| is_own_address(next)).unwrap_or("/");
    if !console.listener.needs_login() || console.listener.token_rules.is_some() {
        return Page::redirect(next);
    }
    if !request.is_form {
        return form(StatusCode::OK, next, "", None);
    }
    let [user, password] = ["user", "password"].map(|name| request.parameter(name).unwrap_or_default());
    let credentials = Credentials { user: user.to_owned(), password: password.to_owned() };
    match visit::log_in(console, credentials).await {
        Ok((_, login)) => {
            console.sessions.end(request);
            let (name, secret) = (&console.sessions.cookie, console.sessions.start(login));
            let secure = if request.is_https { "; Secure" } else { "" };
            let cookie = format!("{name}={secret}; Path=/; HttpOnly; SameSite=Lax{secure}");
            Page::redirect(next).with_header("set-cookie", cookie)
        }
        Err(ToolError::Login(_)) => form(StatusCode::UNAUTHORIZED, next, user, Some("Wrong user name or password.")),
        Err(error) => form(failure::status(&error), next, user, Some(&error.to_string())),
    }
}

/// Ends the session. This requires a submitted form, so that another site cannot log the user out with a link.
pub fn log_out(console: &Console, request: &Request) -> Page {
    if !request.is_form {
        return Page::redirect("/");
    }
    console.sessions.end(request);
    Page::redirect("/login").with_header("set-cookie", format!("{}=; Path=/; Max-Age=0", console.sessions.cookie))
}

/// Returns true for a path on this site. Browsers read `//host` and `/\host` as other sites, and they ignore tabs in a
/// URL, so all of those are rejected.
fn is_own_address(address: &str) -> bool {
    let is_plain = address.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    is_plain && address.starts_with('/') && !address.starts_with("//")
}

fn form(status: StatusCode, next: &str, user: &str, error: Option<&str>) -> Page {
    let body = html! {
        main.login {
            (frame::brand())
            form.card.fields method="post" action="/login" {
                h1 { "Log in" }
                p.quiet { "Use your Kafka user. You can see and change what its ACLs allow." }
                @if let Some(error) = error { (layout::notice(Tone::Bad, html! { (error) })) }
                input type="hidden" name="next" value=(next);
                label {
                    "User"
                    input name="user" value=(user) autocomplete="username" autocapitalize="none" required autofocus;
                }
                label { "Password" input type="password" name="password" autocomplete="current-password" required; }
                button.primary { "Log in" }
            }
        }
    };
    frame::document(status, "Log in", &body)
}
