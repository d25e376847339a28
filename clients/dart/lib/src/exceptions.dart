import 'outgoing.dart';

/// The reason why a message was given up.
sealed class SendException implements Exception {
  const SendException(this.reason);

  /// The cause as text, which is the same in all of Skein's clients.
  final String reason;

  @override
  String toString() => 'SendException: $reason';
}

/// The reply was neither `ok` nor a temporary error.
final class RejectedException extends SendException {
  /// Creates the exception for a reply.
  const RejectedException(super.reason, this.status, this.response);

  /// The status of the reply, usually `error`.
  final String status;

  /// The response of the reply.
  final Object? response;
}

/// The channel already has 5,000 unsent messages, or 16 MiB of them.
final class QueueFullException extends SendException {
  /// Creates the exception.
  const QueueFullException() : super('queue full');
}

/// The channel is closed, and no client repeats the message.
///
/// The message may still have arrived.
final class ChannelClosedException extends SendException {
  /// Creates the exception.
  const ChannelClosedException() : super('channel closed');
}

/// The client is closed, and leaves the message in the store for the next one.
///
/// Do not send it again.
final class ClientClosedException extends SendException {
  /// Creates the exception.
  const ClientClosedException() : super('client closed');
}

/// The message belongs to an earlier user, under whom it may have arrived.
final class UserChangedException extends SendException {
  /// Creates the exception.
  const UserChangedException() : super('user changed');
}

/// The message exceeds the size limit of the server.
final class MessageTooLargeException extends SendException {
  /// Creates the exception.
  const MessageTooLargeException() : super('message too large');
}

/// The app has canceled the message. It may still have arrived.
final class CanceledException extends SendException {
  /// Creates the exception.
  const CanceledException() : super('canceled');
}

/// A message has failed three times in a row.
///
/// The client keeps trying, and later messages of the topic wait for it. This
/// is no [SendException], because the message can still arrive.
final class RetryException implements Exception {
  /// Creates the exception for a message.
  const RetryException(this.topic, this.reason, this._message);

  /// The topic of the message.
  final String topic;

  /// The cause of the third failure, such as `timeout` or `connection lost`.
  final String reason;

  final Outgoing _message;

  /// The event of the message.
  String get event => _message.event;

  /// A copy of the payload.
  Map<String, Object?> get payload => _message.payload;

  /// The key of the message.
  String get key => _message.key;

  /// Gives up the message, so that the next one goes out.
  ///
  /// A caller that waits for the message gets a [CanceledException]. The
  /// message may still arrive.
  void cancel() {
    _message.response.ignore(); // Perhaps nobody waits for it.
    _message.cancel();
  }

  @override
  String toString() =>
      'RetryException: "$event" to "$topic" keeps failing: $reason; the client keeps trying';
}

/// The store has not taken a message. An open client still sends it.
final class StoreException implements Exception {
  /// Creates the exception.
  const StoreException(this.cause);

  /// What has failed. `onError` receives the error of the store.
  final Object cause;

  @override
  String toString() => 'StoreException: $cause';
}

/// A channel without `onLoad` may have missed messages, and continues.
final class GapException implements Exception {
  /// Creates the exception.
  const GapException(this.topic);

  /// The topic of the channel.
  final String topic;

  @override
  String toString() =>
      'GapException: messages of "$topic" may be missing; join with onLoad to load them';
}

/// The server rejects the join of a topic that has only unsent messages.
///
/// The client keeps trying, until you join the topic and discard the messages.
final class JoinException implements Exception {
  /// Creates the exception.
  const JoinException(this.topic, this.reason);

  /// The topic of the messages.
  final String topic;

  /// The `reason` of the reply, or else its status.
  final String reason;

  @override
  String toString() => 'JoinException: messages for "$topic" wait: $reason';
}

/// The server does not accept this login. The client keeps trying.
final class RefusedException extends ConnectionException {
  /// Creates the exception.
  const RefusedException(super.message, {super.httpStatus});

  /// This is `another user`, or else says why the user counts as logged out.
  String get reason => message;
}

/// A connection has failed or ended. The client reconnects by itself.
final class ConnectionException implements Exception {
  /// Creates the exception.
  const ConnectionException(this.message, {this.closeCode, this.httpStatus});

  /// The reason in the close frame, or a description of the failure.
  final String message;

  /// The close code, if the WebSocket has reported one.
  final int? closeCode;

  /// The status of a rejected handshake. Browsers hide it.
  final int? httpStatus;

  @override
  String toString() => [
    'ConnectionException:',
    if (closeCode != null) 'close code $closeCode',
    if (httpStatus != null) 'status $httpStatus',
    if (message.isNotEmpty) message,
  ].join(' ');
}
