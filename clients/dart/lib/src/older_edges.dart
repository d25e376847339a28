import 'frame.dart';
import 'tokens.dart';

/// What the tokens of a login suggest about its user.
///
/// Edges before 0.6.0 neither name nor check the user, so this stands in for
/// them. It also stands in while no edge can be reached.
final class Guess {
  /// The claim `sub` of the first token that had one.
  String? subject;

  /// The lasting part of the latest token. It is empty without tokens.
  ({String text})? fingerprint;

  bool _hasNamedExpected = false;

  /// Notes a token, and returns whether it may be that of the same user.
  bool accepts(Token? token, {String? expected, bool isNamed = false}) {
    final claims = token?.claims;
    fingerprint = (text: token?.lasting ?? '');
    if (expected != null) {
      if (claims == null) return true;
      // Only the server knows which claim names the user, if any does.
      final namesExpected = claims.values.any((claim) => '$claim' == expected);
      if (_hasNamedExpected |= namesExpected) return namesExpected;
    }
    final sub = claims.member<Object>('sub')?.toString();
    return (subject ??= sub) == sub || (sub == null && isNamed);
  }
}
