//! Applies the intercepts of [`EmbeddedCluster::intercept`](crate::EmbeddedCluster::intercept) to
//! requests.

use std::fmt::Display;

use milena_protocol::{Decoder, Frame};
use tokio::time::sleep;

use super::RequestContext;
use super::api_row::ApiRow;
use crate::faults::{Action, ChangeResponse, Intercepted, InterceptedCall};
use crate::network::{CloseReason, Reply};

/// Handles a request with the action of its intercept.
pub(super) async fn serve(
    mut intercepted: Intercepted,
    row: &ApiRow,
    context: RequestContext,
    mut body: Decoder,
) -> Result<Reply, CloseReason> {
    let call =
        InterceptedCall { version: context.version(), correlation_id: context.head.correlation_id };

    match intercepted.action.clone() {
        Action::Delay(by) => {
            tokio::select! {
                () = sleep(by) => {}
                () = intercepted.wait_for_end() => {}
            }
            (row.serve)(context, body).await
        }
        Action::LoseRequest => Ok(never()),
        Action::LoseResponse => Ok(match (row.serve)(context, body).await? {
            // The request is not fully handled until its future has run. So await the future, and
            // then hang instead of sending the response.
            Reply::Later(later) => Reply::Later(Box::pin(async move {
                later.await?;
                std::future::pending().await
            })),
            // Free the response and its memory reservation before hanging. With nothing reserved,
            // the reply is a plain `Later`.
            Reply::InTurn(later) => Reply::Later(Box::pin(async move {
                drop(later.await?);
                std::future::pending().await
            })),
            Reply::Now(_) => never(),
        }),
        Action::Disconnect => Err(injected()),
        Action::DisconnectAfterHandling => match (row.serve)(context, body).await? {
            Reply::Later(later) => {
                Ok(Reply::Later(Box::pin(async { later.await.and(Err(injected())) })))
            }
            Reply::InTurn(later) => {
                Ok(Reply::InTurn(Box::pin(async { later.await.and(Err(injected())) })))
            }
            Reply::Now(_) => Err(injected()),
        },
        Action::Error(code) => {
            (row.error_response)(&mut body, call, code).map(Reply::Now).map_err(failed)
        }
        Action::Respond(_, respond) => respond(&mut body, call).map(Reply::Now).map_err(failed),
        Action::Change(_, change) => Ok(match (row.serve)(context, body).await? {
            Reply::Now(response) => Reply::Now(changed(&change, response, call)?),
            Reply::Later(later) => {
                Reply::Later(Box::pin(async move { changed(&change, later.await?, call) }))
            }
            Reply::InTurn(later) => Reply::InTurn(Box::pin(async move {
                let (response, reservation) = later.await?;
                Ok((change(&response, call).map_err(failed)?, reservation))
            })),
        }),
    }
}

fn changed(
    change: &ChangeResponse,
    response: Option<Frame>,
    call: InterceptedCall,
) -> Result<Option<Frame>, CloseReason> {
    response.map(|response| change(&response, call).map_err(failed)).transpose()
}

fn injected() -> CloseReason {
    CloseReason("an injected fault".to_owned())
}

fn never() -> Reply {
    Reply::Later(Box::pin(std::future::pending()))
}

fn failed(reason: impl Display) -> CloseReason {
    CloseReason(format!("cannot apply the intercept: {reason}"))
}
